package plainnet

import (
	"net/netip"
	"testing"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr/udpstats"
)

// The overlay of 0.5.0 panics unless Socket returns a socket or nil.
func TestOlderOverlayGetsNoCounter(t *testing.T) {
	for _, isOlder := range []bool{false, true} {
		warnings := 0
		h := &Host{
			Enter: func() func() { return func() {} },
			Machine: &Machine{
				Warn:               func(error) { warnings++ },
				Policy:             func() *Policy { return &Policy{SharesAddrs: true} },
				KernelUDP:          func() (*udpstats.Table, error) { return new(udpstats.Table), nil },
				OverlayCannotCount: isOlder,
			},
		}
		s, err := h.Socket("udp", addrPort("0.0.0.0:4000"), netip.AddrPort{}, 0)
		if err != nil || (s == nil) != isOlder || (warnings == 1) != isOlder {
			t.Errorf("older overlay %v: Socket returns %T, %v after %d warnings", isOlder, s, err, warnings)
		}
	}
}
