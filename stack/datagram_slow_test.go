package stack

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/contract/direct"
	"github.com/ringtail-net/ringtail/internal/contract/optiontable"
)

// byGVisor returns how many packets gVisor has sent on a host's first interface. Unlike byEndpoint, it
// also counts the datagrams of sessions, and those whose source the program has chosen.
func byGVisor(h *Host) (packets uint64) {
	e := h.own
	e.do(func() { packets = e.st.NICInfo()[e.links[0].id].Stats.Tx.Packets.Value() })
	return packets
}

// datagramWrites are the ways in which the APIs execute a write. own is an address of the host. They
// return false if the API would have to try another way.
var datagramWrites = map[string]func(s *sender, r api.Request, own netip.Addr) bool{
	"Push": func(s *sender, r api.Request, _ netip.Addr) bool { return call(s.t, s.h, r).Err == nil },
	"PushBatch": func(s *sender, r api.Request, own netip.Addr) bool {
		m := api.Message{Addr: r.Addr, Local: own, Buffers: r.Bufs}
		return call(s.t, s.h, api.Request{Kind: api.KindWrite, Sock: s.sock, Batch: []api.Message{m}}).Err == nil
	},
	"WriteTo": func(s *sender, r api.Request, _ netip.Addr) bool {
		return s.sock.(direct.PacketSocket).WriteTo(r.Bufs[0], r.Addr, netip.Addr{}, direct.Now)
	},
	"WriteToFrom": func(s *sender, r api.Request, own netip.Addr) bool {
		return s.sock.(direct.PacketSocket).WriteTo(r.Bufs[0], r.Addr, own, direct.Now)
	},
}

// Only a datagram that exceeds its MTU leaves the fast path, whatever its socket and its host do.
func TestFittingDatagramsStayOnTheFastPath(t *testing.T) {
	for name, write := range datagramWrites {
		for own, peer := range map[netip.Addr]netip.Addr{host4: movable4, host6: movable6} {
			for _, cfg := range []Config{{}, {Forward: true}} {
				t.Run(fmt.Sprintf("%s to %v, forwarding %v", name, peer, cfg.Forward), func(t *testing.T) {
					s := newSenderWith(t, cfg, loopback.Config{NoGSO: true}, true)
					testFittingDatagrams(t, s, peer, func(r api.Request) bool { return write(s, r, own) })
				})
			}
		}
	}
}

func testFittingDatagrams(t *testing.T, s *sender, peer netip.Addr, write func(api.Request) bool) {
	wantSlow := func(when string, want int, sizes ...int) {
		t.Helper()
		slow := 0
		for _, size := range sizes {
			before := byGVisor(s.h)
			if !write(s.packetTo(peer, size)) || byGVisor(s.h) > before {
				slow++
			}
		}
		if slow != want {
			t.Errorf("%s: %d of the datagrams %v were slow, want %d", when, slow, sizes, want)
		}
	}
	wantSlow("at first", 1, 1500, 1501, 1500)
	s.reportMTU(peer, 1400)
	wantSlow("after a report", 1, 100, 1400, 1400, 1401, 1400)
	s.reportMTU(movable4.Next(), 600)
	wantSlow("after a report about another path", 1, 100, 1400, 1400, 1401, 1400)
	for _, o := range []api.Option{api.TTL(9), api.DSCP(46), api.MulticastTTL(2), api.DontFragment(true), api.Broadcast(true)} {
		s.set(o)
		wantSlow(fmt.Sprintf("with %T", o), 0, 1400, 1400)
	}
	for _, mode := range []int{optiontable.MTUProbe, optiontable.MTUInterface, optiontable.MTUOmit} {
		s.set(optiontable.IPOption{IPv6: peer.Is6(), Name: optiontable.MTUDiscovery, Value: mode})
		wantSlow(fmt.Sprint("in the mode ", mode), 0, 1500, 1500)
	}
	s.set(api.DontFragment(false))
	s.pass(11 * time.Minute)
	wantSlow("after the expiry", 0, 1500, 1500)
	ok(t, s.h, api.Request{Kind: api.KindConnect, Sock: s.sock, Addr: netip.AddrPortFrom(peer, 7)})
	wantSlow("with the address of the socket's peer", 0, 100, 100)
	ok(t, s.h, api.Request{Kind: api.KindShutdown, Sock: s.sock, How: api.ShutRead})
	wantSlow("after a shutdown for reading", 0, 100, 100)
	ok(t, s.h, api.Request{Kind: api.KindShutdown, Sock: s.sock, How: api.ShutWrite})
	if write(s.packetTo(peer, 100)) {
		t.Error("a write has succeeded after a shutdown for writing")
	}
}
