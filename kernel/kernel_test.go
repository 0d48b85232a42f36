package kernel

import (
	"net/netip"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/internal/testutil/transporttest"
)

func TestTransport(t *testing.T) {
	for _, addr := range []string{"127.0.0.1", "::1"} {
		t.Run(addr, func(t *testing.T) {
			testenv.NeedLoopback(t, addr)
			transporttest.Run(t, func(*testing.T) (_, _ api.Transport, _ netip.Addr) {
				return New(), New(), netip.MustParseAddr(addr)
			})
		})
	}
}
