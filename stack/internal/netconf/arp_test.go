package netconf_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/stack"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
)

// TestAnnouncedMoveIsFollowed: a neighbor gets another link address and announces it. The
// next datagram goes to the new address, from connected and unconnected sockets, and
// whether the old entry was reachable or stale.
func TestAnnouncedMoveIsFollowed(t *testing.T) {
	announcements := map[string]func(m *stacktest.Movable) []byte{
		"ARP request": func(m *stacktest.Movable) []byte { // RFC 5227, section 2.3
			return stacktest.Ether(hal.Broadcast, m.MAC, 0x0806, stacktest.ARP(1, m.MAC, stacktest.Movable4, hal.MAC{}, stacktest.Movable4))
		},
		"ARP reply": func(m *stacktest.Movable) []byte {
			return stacktest.Ether(hal.Broadcast, m.MAC, 0x0806, stacktest.ARP(2, m.MAC, stacktest.Movable4, hal.Broadcast, stacktest.Movable4))
		},
		"ARP request for another": func(m *stacktest.Movable) []byte { // RFC 826, packet reception
			return stacktest.Ether(hal.Broadcast, m.MAC, 0x0806, stacktest.ARP(1, m.MAC, stacktest.Movable4, hal.MAC{}, netip.MustParseAddr("10.0.0.77")))
		},
		"neighbor advertisement": func(m *stacktest.Movable) []byte { // RFC 4861, section 7.2.6
			return m.Advertisement(hal.MAC{0x33, 0x33, 0, 0, 0, 1}, stacktest.AllNodes, 0x20)
		},
	}
	for name, announce := range announcements {
		to := netip.AddrPortFrom(stacktest.Movable4, 7)
		if name == "neighbor advertisement" {
			to = netip.AddrPortFrom(stacktest.Movable6, 7)
		}
		for _, quiet := range []time.Duration{0, time.Minute} { // the entry is reachable, and stale
			for _, connected := range []bool{false, true} {
				t.Run(fmt.Sprintf("%s/after %v/connected=%v", name, quiet, connected), func(t *testing.T) {
					w := newWorld(t, 1)
					m := stacktest.NewMovable(w.link(), hal.MAC{2, 0, 0, 0, 0, 0x11})
					h := w.open(stack.Config{}, stack.Interface{Addrs: []netip.Prefix{netip.PrefixFrom(stacktest.Host4, 24), netip.PrefixFrom(stacktest.Host6, 64)}})
					w.until("the host is ready", time.Minute, w.isReady)
					s := socketOf(t, h, api.UDP)
					r := api.Request{Kind: api.KindWrite, Sock: s, Addr: to, Bufs: [][]byte{[]byte("x")}}
					if connected {
						ok(t, h, api.Request{Kind: api.KindConnect, Sock: s, Addr: to})
						r.Addr = netip.AddrPort{}
					}
					for range 3 {
						ok(t, h, r)
						w.settle()
					}
					w.pass(quiet)
					m.MAC = hal.MAC{2, 0, 0, 0, 0, 0x22}
					w.send(announce(m))
					w.settle()
					ok(t, h, r)
					w.settle()
					if len(m.Sent) != 4 || m.Sent[3] != m.MAC {
						t.Errorf("the station is at %v now, and datagrams went to %v", m.MAC, m.Sent)
					}
				})
			}
		}
	}
}

// TestFirstAnswerCounts: a router with proxy ARP replies after the neighbor itself. The host
// uses the first reply.
func TestFirstAnswerCounts(t *testing.T) {
	w := newWorld(t, 1)
	m, proxy := stacktest.NewMovable(w.link(), hal.MAC{2, 0, 0, 0, 0, 0x11}), hal.MAC{2, 0, 0, 0, 0, 0x99}
	w.stations = append(w.stations, func(p []byte) {
		if p[12] == 8 && p[13] == 6 && p[21] == 1 && hal.MAC(p[:6]) == hal.Broadcast {
			w.send(stacktest.Ether(w.mac(), proxy, 0x0806, stacktest.ARP(2, proxy, stacktest.Movable4, w.mac(), stacktest.Host4)))
		}
	})
	h := w.open(stack.Config{}, stack.Interface{Addrs: []netip.Prefix{netip.PrefixFrom(stacktest.Host4, 24)}})
	s := socketOf(t, h, api.UDP)
	for range 3 {
		ok(t, h, api.Request{Kind: api.KindWrite, Sock: s, Addr: netip.AddrPortFrom(stacktest.Movable4, 7), Bufs: [][]byte{[]byte("x")}})
		w.pass(time.Minute)
	}
	if want := []hal.MAC{m.MAC, m.MAC, m.MAC}; !slices.Equal(m.Sent, want) {
		t.Errorf("datagrams went to %v, want %v", m.Sent, want)
	}
}
