package netif

import (
	"cmp"
	"fmt"
	"net"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// A ReachCheck checks once whether clients can reach the addresses of a host. It does nothing until
// the host has an address that is not link-local. It is not safe for concurrent use.
type ReachCheck struct {
	Done    bool
	Warning string // with the remedy; empty unless all addresses of the host are unreachable
}

// Run checks that the kernel routes the host's packets into the TAP or TUN with the given index.
func (c *ReachCheck) Run(nl *netlink.Handle, index int, addrs []netip.Addr) {
	if addrs = c.due(addrs); len(addrs) > 0 {
		c.Warning = unreachableWarning(nl, index, addrs)
	}
}

// RunBesideKernel checks that a host is in a subnet of the interface that it shares with the kernel.
func (c *ReachCheck) RunBesideKernel(nl *netlink.Handle, index int, addrs []netip.Addr) {
	if addrs = c.due(addrs); len(addrs) > 0 {
		c.Warning = otherSubnetWarning(nl, index, addrs)
	}
}

// due returns the addresses to check now, if any.
func (c *ReachCheck) due(addrs []netip.Addr) []netip.Addr {
	if c.Done {
		return nil
	}
	addrs = slices.DeleteFunc(slices.Clone(addrs), netip.Addr.IsLinkLocalUnicast)
	c.Done = len(addrs) > 0
	return addrs
}

// otherSubnetWarning returns a warning if the kernel's addresses show the subnets of the link, and
// none of addrs is in one. A dedicated NIC has no addresses, and a cloud's /32 shows no subnet.
func otherSubnetWarning(nl *netlink.Handle, index int, addrs []netip.Addr) (warning string) {
	link, err := nl.LinkByIndex(index)
	if err != nil {
		return ""
	}
	kernels, _ := AddrList(nl, link)
	for _, addr := range addrs {
		for _, k := range kernels {
			subnet, err := netip.ParsePrefix(k.IPNet.String())
			if err != nil || subnet.IsSingleIP() || subnet.Addr().IsLinkLocalUnicast() || subnet.Addr().Is4() != addr.Is4() {
				continue
			}
			if subnet.Contains(addr) {
				return ""
			}
			warning = cmp.Or(warning, fmt.Sprintf("%v is outside the subnet of %s, so clients may have no route to it: "+
				"pick a free address in %v", addr, link.Attrs().Name, subnet.Masked()))
		}
	}
	return warning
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
