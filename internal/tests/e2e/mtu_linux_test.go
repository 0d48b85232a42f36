package e2e

import (
	"strings"
	"testing"
)

// TestMTUGrows raises the MTU of a running server's interface. Each device either receives the
// longer packets, or warns that it loses them.
func TestMTUGrows(t *testing.T) {
	t.Parallel()
	const warning = "has grown from 1500 to 3000"
	for name, c := range map[string]struct {
		wire  wire
		loses bool
	}{
		"afxdp":     {wire{driver: "afxdp"}, true},
		"tun":       {wire{driver: "tun", keys: tapWire.keys}, false},
		"plain tap": {wire{driver: "tap", keys: tapWire.keys + "&vnet=off"}, false},
		"tap":       {tapWire, false},
		"packet":    {wire{driver: "packet"}, false},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			c.wire.needs(t, "ping")
			s := c.wire.serve(t)
			s.own.Run("ip", "link", "set", s.iface, "mtu", "3000")
			if !c.wire.isTap() {
				s.ns.Run("ip", "link", "set", "veth1", "mtu", "3000")
			}
			if c.loses {
				s.log.wait(warning)
			} else {
				s.ns.Ping(1, "-M", "dont", "-s", "2900", "10.77.0.2")
			}
			if warns := strings.Contains(s.log.String(), warning); warns != c.loses {
				t.Errorf("the server warns: %v, want %v:\n%s", warns, c.loses, s.log.String())
			}
		})
	}
}
