package bridge

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
	"gvisor.dev/gvisor/pkg/tcpip"
)

// Share returns what NewNextHop would, and borrows an address for exactly as long, while routes change
// and keys collide.
func TestShareEqualsNewNextHop(t *testing.T) {
	o := newWrappedStack(t, "10.0.0.1", "10.0.0.2")
	transit, c := iplayer.NewTransit(o.st), RouteCache{Stack: o.st}
	keys := []RouteKey{{NIC: 1, Local: addr("203.0.113.1"), Remote: addr("192.0.2.1")}}
	slot := func(k RouteKey) uint32 { return slotOf(k.Remote, slotOf(k.Local, 0)) }
	for k := keys[0]; len(keys) < 3; { // two that collide with the first
		if k.Local = k.Local.Next(); slot(k) == slot(keys[0]) {
			keys = append(keys, k)
		}
	}
	keys = append(keys, RouteKey{NIC: 1, Local: keys[0].Local, Remote: addr("192.0.2.2")})

	var held []*NextHop
	dice, shares := rand.New(rand.NewPCG(1, 2)), 0
	for step := range 3000 {
		switch key, action := keys[dice.IntN(len(keys))], dice.IntN(20); {
		case action == 0:
			router := gv.ExactAddress(netip.AddrFrom4([4]byte{10, 0, 0, 2 + byte(dice.IntN(3))}))
			routes := []tcpip.Route{{Destination: gv.Subnet(netip.MustParsePrefix("0.0.0.0/0")), NIC: 1, Gateway: router}}
			o.st.SetRouteTable(routes[:min(dice.IntN(4), 1)])
			c.Invalidate(Routes)
		case action < 12 && len(held) > 0:
			i := dice.IntN(len(held))
			held[i].Release()
			held = slices.Delete(held, i, i+1)
		default:
			giveBack := transit.BorrowForSending(1, gv.ExactAddress(key.Local))
			got, err := c.Share(&key)
			want, wantErr := NewNextHop(o.st, &key)
			giveBack()
			if err != wantErr {
				t.Fatalf("step %d: %v, want %v", step, err, wantErr)
			}
			if err != nil {
				break
			}
			if got.Local() != want.Local() || got.Router() != want.Router() || got.key != want.key {
				t.Fatalf("step %d: from %v through %v, want from %v through %v", step, got.Local(), got.Router(), want.Local(), want.Router())
			}
			want.Release()
			if slices.Contains(held, got) {
				shares++
			}
			held = append(held, got)
		}
		for _, k := range keys {
			want := slices.ContainsFunc(held, func(h *NextHop) bool { return h.key.Local == k.Local })
			if transit.IsBorrowed(1, gv.ExactAddress(k.Local)) != want {
				t.Fatalf("step %d: %v is in use: %v, but is borrowed: %v", step, k.Local, want, !want)
			}
		}
	}
	if shares < 50 {
		t.Errorf("only %d next hops were shared", shares)
	}
	for _, h := range held {
		h.Release()
	}
}
