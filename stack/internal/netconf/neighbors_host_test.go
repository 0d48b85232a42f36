package netconf_test

import (
	"net/netip"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/stack"
)

func TestNeighbors(t *testing.T) {
	da, db, err := loopback.Pair(loopback.Config{})
	if err != nil {
		t.Fatal(err)
	}
	cfg := stack.Config{Interfaces: []stack.Interface{{
		Device: da, Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")},
		Neighbors: []stack.Neighbor{{Addr: netip.MustParseAddr("10.0.0.9"), MAC: hal.MAC{2, 9, 9, 9, 9, 9}}},
	}}}
	a, err := stack.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	b := host(t, stack.Config{}, "b", db, "10.0.0.2/24")
	join(t, a, b, api.TCP4, "10.0.0.2:80")
	want := map[string]string{"10.0.0.2": db.Info().MAC.String() + " reachable", "10.0.0.9": "02:09:09:09:09:09 static"}
	for _, n := range a.Stats().Interfaces[0].Neighbors {
		if got := n.MAC + " " + n.State; want[n.Addr.String()] != got {
			t.Errorf("neighbor %v: %s, want %s", n.Addr, got, want[n.Addr.String()])
		}
		delete(want, n.Addr.String())
	}
	if len(want) > 0 {
		t.Errorf("missing: %v", want)
	}
	// A packet to a static neighbor is sent without address resolution.
	s := socketOf(t, a, api.UDP4)
	ok(t, a, api.Request{Kind: api.KindWrite, Sock: s, Addr: netip.MustParseAddrPort("10.0.0.9:1"), Bufs: [][]byte{[]byte("x")}})
	if n := a.Stats().Unresolved; n != 0 {
		t.Errorf("%d next hops are being asked for", n)
	}
}
