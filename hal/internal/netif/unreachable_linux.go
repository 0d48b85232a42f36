package netif

import (
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// A ReachCheck checks once whether the kernel routes the packets for a host into the host's TAP or
// TUN. It is not safe for concurrent use.
type ReachCheck struct {
	Done    bool
	Warning string // with the remedy; empty unless all addresses of the host are unreachable
}

// Run checks the interface with the given index. It does nothing until the host has an address that
// is not link-local.
func (c *ReachCheck) Run(nl *netlink.Handle, index int, addrs []netip.Addr) {
	if c.Done {
		return
	}
	addrs = slices.DeleteFunc(slices.Clone(addrs), netip.Addr.IsLinkLocalUnicast)
	if len(addrs) > 0 {
		c.Done, c.Warning = true, unreachableWarning(nl, index, addrs)
	}
}

// unreachableWarning returns a warning if the kernel reaches none of addrs through the interface,
// and otherwise "". It also returns "" for a port of a bridge, and if the kernel's settings cannot
// be read.
func unreachableWarning(nl *netlink.Handle, index int, addrs []netip.Addr) string {
	link, err := nl.LinkByIndex(index)
	if err != nil || link.Attrs().MasterIndex != 0 {
		return ""
	}
	own, err := AddrList(nl, link)
	if err != nil {
		return ""
	}
	for _, addr := range addrs {
		ip := net.IP(addr.AsSlice())
		if slices.ContainsFunc(own, func(a netlink.Addr) bool { return a.Contains(ip) }) || hasRoute(nl, index, ip) {
			return ""
		}
	}
	name, example := link.Attrs().Name, neighborOf(addrs[0])
	return fmt.Sprintf("this machine cannot reach %v, because the kernel's end of %s has no address in that subnet: "+
		"set one in the spec, as in %s?host=%v, or run: ip address add %v dev %s", addrs[0], name, name, example, example, name)
}

// hasRoute reports whether any routing table has a route to ip through an interface.
func hasRoute(nl *netlink.Handle, index int, ip net.IP) bool {
	filter := &netlink.Route{LinkIndex: index, Table: unix.RT_TABLE_UNSPEC}
	routes, _ := nl.RouteListFiltered(netlink.FAMILY_ALL, filter, netlink.RT_FILTER_OIF|netlink.RT_FILTER_TABLE)
	return slices.ContainsFunc(routes, func(r netlink.Route) bool { return r.Dst != nil && r.Dst.Contains(ip) })
}

// neighborOf returns another address in the /24 or /64 of addr. It has to guess the prefix length,
// because a device does not know the host's real prefix.
func neighborOf(addr netip.Addr) netip.Prefix {
	bits := 64
	if addr.Is4() {
		bits = 24
	}
	other := netip.PrefixFrom(addr, bits).Masked().Addr().Next()
	if other == addr {
		other = other.Next()
	}
	return netip.PrefixFrom(other, bits)
}
