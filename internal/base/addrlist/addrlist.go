// Package addrlist treats sorted lists of distinct IP addresses as sets. A host describes all its multicast
// groups to its device at every join, so these functions take only linear time.
package addrlist

import (
	"net/netip"
	"slices"
)

// Of returns the addresses as a new sorted list, without duplicates, zones and IPv4-mapped forms.
func Of(addrs []netip.Addr) []netip.Addr {
	list := make([]netip.Addr, len(addrs))
	for i, a := range addrs {
		list[i] = a.Unmap().WithZone("")
	}
	slices.SortFunc(list, netip.Addr.Compare) // linear if they are sorted already
	return slices.Compact(list)
}

// Contains reports whether a list has an address.
func Contains(list []netip.Addr, a netip.Addr) bool {
	_, found := slices.BinarySearchFunc(list, a, netip.Addr.Compare)
	return found
}

// Union returns a new list with the addresses of both lists.
func Union(a, b []netip.Addr) []netip.Addr {
	union := make([]netip.Addr, 0, len(a)+len(b))
	for len(a) > 0 && len(b) > 0 {
		switch {
		case a[0] == b[0]:
			b = b[1:]
		case a[0].Less(b[0]):
			union, a = append(union, a[0]), a[1:]
		default:
			union, b = append(union, b[0]), b[1:]
		}
	}
	return append(append(union, a...), b...)
}

// Difference returns a new list with the addresses of a that b lacks.
func Difference(a, b []netip.Addr) (only []netip.Addr) {
	for len(a) > 0 && len(b) > 0 {
		switch {
		case a[0] == b[0]:
			a, b = a[1:], b[1:]
		case a[0].Less(b[0]):
			only, a = append(only, a[0]), a[1:]
		default:
			b = b[1:]
		}
	}
	return append(only, a...)
}
