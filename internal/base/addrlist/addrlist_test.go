package addrlist

import (
	"net/netip"
	"slices"
	"testing"
)

// The functions agree with the operations on bits, for all pairs of sets of four addresses.
func TestSetOperations(t *testing.T) {
	all := []string{"ff05::1", "::ffff:239.0.0.2", "ff02::1%eth0", "239.0.0.1"}
	list := func(bits int) []netip.Addr {
		var addrs []netip.Addr
		for i, text := range all {
			if bits&(1<<i) != 0 {
				addrs = append(addrs, netip.MustParseAddr(text), netip.MustParseAddr(text))
			}
		}
		return Of(addrs)
	}
	for a := range 16 {
		for b := range 16 {
			if got := Union(list(a), list(b)); !slices.Equal(got, list(a|b)) {
				t.Errorf("the union of %v and %v is %v", list(a), list(b), got)
			}
			if got := Difference(list(a), list(b)); !slices.Equal(got, list(a&^b)) {
				t.Errorf("%v without %v is %v", list(a), list(b), got)
			}
		}
		if got := Contains(list(a), netip.MustParseAddr("239.0.0.2")); got != (a&2 != 0) {
			t.Errorf("%v contains 239.0.0.2: %v", list(a), got)
		}
	}
}
