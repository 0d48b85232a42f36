package stack

import (
	"net/netip"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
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
