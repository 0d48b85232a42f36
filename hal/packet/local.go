package packet

import (
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
	"github.com/ringtail-net/ringtail/internal/base/addrlist"
)

// allNodes is the multicast address of all IPv6 nodes (RFC 4291, section 2.7.1).
var allNodes = netip.MustParseAddr("ff02::1")

// rulesFor returns the filter rules for a station with the address mac and the traffic l.
func rulesFor(mac hal.MAC, l hal.Local) filterRules {
	r := filterRules{macs: append([]hal.MAC{mac}, l.MACs...), steer: !l.AnyAddr, dhcp: l.DHCP, any4: l.DHCP}
	for _, a := range l.Addrs {
		a = a.Unmap().WithZone("")
		r.addrs = append(r.addrs, a)
		if a.Is4() {
			r.any4 = true
		} else {
			r.addrs = append(r.addrs, allNodes, solicited(a)) // for neighbor discovery
		}
	}
	if len(l.Groups) > maxGroups {
		r.manyGroups = l.Groups
	} else {
		r.addrs = append(r.addrs, l.Groups...)
	}
	r.addrs = addrlist.Of(r.addrs)
	return r
}

// solicited returns the solicited-node multicast address of an IPv6 address (RFC 4291, section
// 2.7.1).
func solicited(a netip.Addr) netip.Addr {
	b := a.As16()
	copy(b[:], "\xff\x02\x00\x00\x00\x00\x00\x00\x00\x00\x00\x01\xff")
	return netip.AddrFrom16(b)
}

// groups returns the MAC addresses of the multicast groups in the rules. The interface must receive
// for them.
func (r filterRules) groups() []hal.MAC {
	var list []hal.MAC
	for _, a := range slices.Concat(r.addrs, r.manyGroups) {
		if m, ok := netif.GroupMAC(a); ok {
			list = append(list, m)
		}
	}
	slices.SortFunc(list, func(a, b hal.MAC) int { return slices.Compare(a[:], b[:]) })
	return slices.Compact(list)
}
