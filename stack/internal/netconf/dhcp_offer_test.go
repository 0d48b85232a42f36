package netconf_test

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/stack"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
)

// Without the option, a server leaves out the routes that don't fit into 576 bytes. With more
// than 1,280, its reply may not fit the network.
func TestDHCPStatesLargestMessage(t *testing.T) {
	for mtu, want := range map[int]uint16{1500: 1280, 1000: 1000, 500: 576} {
		w := newWorld(t, 1)
		d := stacktest.NewDHCPServer(w.link(), time.Hour)
		w.open(stack.Config{}, stack.Interface{DHCP: true, MTU: mtu})
		w.until("a lease", time.Minute, w.isReady)
		for _, m := range d.Received {
			if got, err := m.MaxMessageSize(); got != want {
				t.Errorf("MTU %d: the %v states %d (%v), want %d", mtu, m.MessageType(), got, err, want)
			}
		}
	}
}

// Linux takes addresses in 240.0.0.0/4, which some clouds assign.
func TestDHCPLeaseInClassE(t *testing.T) {
	w := newWorld(t, 1)
	d := stacktest.NewDHCPServer(w.link(), time.Hour)
	d.IP, d.Next = netip.MustParseAddr("240.0.0.1"), 7
	h := w.open(stack.Config{}, stack.Interface{DHCP: true})
	w.until("a lease", time.Minute, w.isReady)
	if !d.Answers(netip.MustParseAddr("240.0.0.7")) || !hasRoute(h, "0.0.0.0/0", "240.0.0.1") {
		t.Errorf("the host lacks the address or the router: %+v", h.Stats().Interfaces[0])
	}
	d.Received = nil
	w.pass(31 * time.Minute)
	if len(d.Received) != 1 || d.Received[0].To != d.IP {
		t.Errorf("want one renewal, for the server alone: %+v", d.Received)
	}
}
