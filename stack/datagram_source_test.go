package stack

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
)

// TestChosenSourceKeepsTTL: a datagram with a chosen source address has the TTL of its socket.
func TestChosenSourceKeepsTTL(t *testing.T) {
	w := newWorld(t, 1)
	own, peer := netip.MustParsePrefix("10.0.0.2/24"), netip.MustParseAddrPort("10.0.0.1:7")
	h := w.open(Config{}, Interface{Addrs: []netip.Prefix{own}, Neighbors: []Neighbor{{Addr: peer.Addr(), MAC: hal.MAC{2, 0, 0, 0, 0, 1}}}})
	var ttl byte
	w.stations = append(w.stations, func(p []byte) { ttl = p[hal.EthernetHeaderLen+8] })
	s := listen(t, h, api.UDP, "[::]:7")
	ok(t, h, api.Request{Kind: api.KindOption, Sock: s, Opt: api.TTL(5)})
	ok(t, h, api.Request{Kind: api.KindWrite, Sock: s, Batch: []api.Message{{Addr: peer, Local: own.Addr(), Buffers: [][]byte{{1}}}}})
	if w.settle(); ttl != 5 {
		t.Errorf("TTL %d, want 5", ttl)
	}
}

// A socket that is bound to the wildcard still receives on all addresses after it has connected. Its
// peer accepts an echo only from the address to which it has sent.
func TestConnectedSocketEchoesFromTheAddressThatWasAsked(t *testing.T) {
	for own, peer := range map[netip.Addr]netip.Addr{host4: movable4, host6: movable6} {
		w, second := newWorld(t, 1), peer.Next()
		addrs := []netip.Prefix{netip.PrefixFrom(own, 24), netip.PrefixFrom(second, 24)}
		h := w.open(Config{}, Interface{Addrs: addrs, Neighbors: []Neighbor{{peer, routerMAC}}})
		w.until("the host is ready", time.Minute, w.isReady)
		sources := recordSources(w)
		s, from := listen(t, h, api.UDP, "[::]:99"), netip.AddrPortFrom(peer, 7)
		ok(t, h, api.Request{Kind: api.KindConnect, Sock: s, Addr: from})
		asked := []netip.Addr{own, second, second, own}
		for _, a := range asked {
			if to := netip.AddrPortFrom(a, 99); a.Is4() {
				w.send(ether(w.mac(), routerMAC, 0x0800, udp4(from, to, []byte{1})))
			} else {
				w.send(ether(w.mac(), routerMAC, 0x86dd, stacktest.UDP6(from, to, []byte{1})))
			}
			w.settle()
			batch := []api.Message{{Buffers: [][]byte{{0}}}}
			ok(t, h, api.Request{Kind: api.KindRead, Sock: s, Batch: batch})
			ok(t, h, api.Request{Kind: api.KindWrite, Sock: s, Batch: batch})
			w.settle()
		}
		if !slices.Equal(*sources, asked) {
			t.Errorf("the echoes came from %v, want %v", *sources, asked)
		}
	}
}

// recordSources returns a list that collects the source addresses of the host's datagrams.
func recordSources(w *world) *[]netip.Addr {
	var sources []netip.Addr
	w.stations = append(w.stations, func(frame []byte) {
		if h, err := offload.Parse(frame); err == nil && h.Proto == 17 {
			sources = append(sources, h.Src)
		}
	})
	return &sources
}

// As on Linux, the broadcasts of a socket on a loopback address stay within the host.
func TestBroadcastFromLoopbackStaysInTheHost(t *testing.T) {
	all := netip.MustParseAddrPort("255.255.255.255:9")
	for name, test := range map[string]struct{ peer, to netip.AddrPort }{
		"unconnected":         {to: all},
		"connected":           {peer: all},
		"connected elsewhere": {peer: netip.MustParseAddrPort("127.0.0.1:7"), to: all},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1)
			h := w.open(Config{}, Interface{Addrs: []netip.Prefix{netip.PrefixFrom(host4, 24)}})
			w.until("the host is ready", time.Minute, w.isReady)
			sources := recordSources(w)
			s, receiver := listen(t, h, api.UDP4, "127.0.0.1:99"), listen(t, h, api.UDP4, "0.0.0.0:9")
			ok(t, h, api.Request{Kind: api.KindOption, Sock: s, Opt: api.Broadcast(true)})
			if test.peer.IsValid() {
				ok(t, h, api.Request{Kind: api.KindConnect, Sock: s, Addr: test.peer})
			}
			ok(t, h, api.Request{Kind: api.KindWrite, Sock: s, Addr: test.to, Bufs: [][]byte{{1}}})
			if w.settle(); len(*sources) > 0 {
				t.Fatalf("the link has carried datagrams from %v", *sources)
			}
			ok(t, h, api.Request{Kind: api.KindRead, Sock: receiver, Bufs: [][]byte{{0}}})
		})
	}
}
