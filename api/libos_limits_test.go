package api

import (
	"math"
	"testing"

	"github.com/ringtail-net/ringtail/internal/contract/direct"
)

// A limitedHost is a transport with a limit of connections.
type limitedHost struct {
	Transport
	conns int
}

func (h limitedHost) DirectParts() direct.Parts { return direct.Parts{MaxConns: h.conns} }

func TestMaxOpsGrowsWithConnections(t *testing.T) {
	for _, c := range []struct{ conns, set, want int }{
		{conns: 0, want: 1 << 20},
		{conns: 65536, want: 1 << 20},
		{conns: 600_000, want: 9_600_000},
		{conns: math.MaxInt, want: 16 * 1_048_575},
		{conns: 600_000, set: 5, want: 5},
	} {
		l := New(limitedHost{NewMemory(), c.conns}, Config{MaxOps: c.set})
		if l.cfg.MaxOps != c.want {
			t.Errorf("%+v: MaxOps is %d", c, l.cfg.MaxOps)
		}
		l.Exit()
	}
}
