package sharedaddr

import (
	"math/rand/v2"
	"net/netip"
	"testing"
)

// randomAddr returns one of few addresses, so that prefixes of them are often nested.
func randomAddr(r *rand.Rand) netip.Addr {
	b := [16]byte{byte(r.IntN(4)) << 6, byte(r.IntN(8)), 0, byte(r.IntN(256))}
	if r.IntN(2) == 0 {
		return netip.AddrFrom16(b)
	}
	return netip.AddrFrom4([4]byte(b[:]))
}

func randomNetwork(r *rand.Rand, routes int) *Network {
	n := new(Network)
	for range routes {
		to := netip.PrefixFrom(randomAddr(r), r.IntN(33)).Masked()
		n.Routes = append(n.Routes, Route{To: to, Elsewhere: r.IntN(2) == 0})
	}
	return n
}

func TestCarriesMatchesLinearSearch(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	for routes := range 100 {
		n := randomNetwork(r, routes)
		for range 200 {
			addr := randomAddr(r)
			best := Route{Elsewhere: true}
			for _, route := range n.Routes {
				if route.To.Contains(addr) && route.To.Bits() > best.To.Bits() {
					best = route
				}
			}
			mapped := netip.AddrFrom16(addr.As16()).WithZone("eth0")
			if n.Carries(addr) == best.Elsewhere || n.Carries(mapped) == best.Elsewhere {
				t.Fatalf("Carries(%v) ignores the route %+v", addr, best)
			}
		}
	}
}

func TestCarriesDoesNotAllocate(t *testing.T) {
	r := rand.New(rand.NewPCG(1, 2))
	n := randomNetwork(r, 1000)
	if allocs := testing.AllocsPerRun(100, func() { n.Carries(randomAddr(r)) }); allocs != 0 {
		t.Errorf("%v allocations", allocs)
	}
}
