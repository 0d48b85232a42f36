package afxdp

import (
	"maps"
	"slices"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/devqueue"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/hal/offload"
)

// A copy that cannot be delivered whole is counted, and the next copy arrives.
func TestLostCopies(t *testing.T) {
	withHeader := func(m hal.Meta, packet []byte) []byte {
		header := make([]byte, offload.VirtioLen)
		offload.PutVirtio(header, m)
		return append(header, packet...)
	}
	const bufferSize = 8000
	gso, longSegments := netiftest.GSOMeta, netiftest.GSOMeta
	longSegments.GSOSize = 2000
	for name, c := range map[string]struct {
		message []byte
		why     string
	}{
		"only a header":       {withHeader(hal.Meta{}, nil), copyTooLong},
		"longer than the MTU": {withHeader(hal.Meta{}, broadcast(1515)), copyTooLong},
		"truncated":           {withHeader(gso, netiftest.PacketFor(kernelMAC, bufferSize, gso)), copyTooLong},
		"long segments":       {withHeader(longSegments, netiftest.PacketFor(kernelMAC, 5000, gso)), copyTooLong},
		"checksum outside":    {withHeader(hal.Meta{NeedsCsum: true, CsumStart: 100}, broadcast(60)), copyBadHeader},
		"GSO without TCP":     {withHeader(gso, broadcast(5000)), copyBadHeader},
	} {
		ours, kernels := socketPair(t)
		s := &packetSocket{fd: ours, backlog: -1, buf: make([]byte, bufferSize), pool: devqueue.Pool{Size: 1514, Limit: 4}}
		next := broadcast(1514)
		for _, message := range [][]byte{c.message, withHeader(hal.Meta{}, next)} {
			if _, err := unix.Write(kernels, message); err != nil {
				t.Fatal(err)
			}
		}
		fs := make([]hal.Frame, 8)
		if n, err := s.rx(fs); n != 1 || err != nil || !slices.Equal(fs[0].Data, next) {
			t.Errorf("%s: rx = %d, %v, want only the next copy", name, n, err)
		}
		got, want := map[string]uint64{}, map[string]uint64{copyFull: 0, copyTooLong: 0, copyBadHeader: 0}
		want[c.why] = 1
		if s.drops(got); !maps.Equal(got, want) {
			t.Errorf("%s: the drops are %v, want one %s", name, got, c.why)
		}
	}
}
