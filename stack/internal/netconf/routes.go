package netconf

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// routeTable returns the routes for gVisor, which takes the longest prefix that contains
// the destination, and the first one if there are several. So on-link prefixes
// come first, also those from DHCP. Then come configured routes, and then routes through routers, from
// DHCP and from advertisements.
func (m *Manager) routeTable() []tcpip.Route {
	if m.followed != nil {
		return m.followed.routes
	}
	table := []tcpip.Route{
		{Destination: header.IPv4LoopbackSubnet, NIC: gv.Loopback},
		{Destination: header.IPv6Loopback.WithPrefix().Subnet(), NIC: gv.Loopback},
	}
	var down []tcpip.Route // another interface may be on the same link
	for _, i := range m.interfaces {
		for _, p := range i.onLink() {
			if r := (tcpip.Route{Destination: gv.Subnet(p), NIC: i.id}); i.linkDown {
				down = append(down, r)
			} else {
				table = append(table, r)
			}
		}
		if i.has6 {
			table = append(table, tcpip.Route{Destination: header.IPv6LinkLocalPrefix.Subnet(), NIC: i.id})
		}
	}
	// Multicast packets leave by the first interface unless a longer prefix is configured.
	if len(m.interfaces) > 0 {
		table = append(table,
			tcpip.Route{Destination: gv.Subnet(netip.MustParsePrefix("224.0.0.0/4")), NIC: m.interfaces[0].id},
			tcpip.Route{Destination: gv.Subnet(netip.MustParsePrefix("ff00::/8")), NIC: m.interfaces[0].id})
	}
	return slices.Concat(table, down, m.routes, m.learnedRoutes())
}

// routeInterface returns the interface through which a configured route leads.
func (m *Manager) routeInterface(r Route) (*iface, error) {
	for _, i := range m.interfaces {
		if r.Interface == i.cfg.Name {
			return i, nil
		}
		onLink := func(p netip.Prefix) bool { return p.Masked().Contains(r.Via) }
		if r.Interface == "" && (!r.Via.IsValid() || slices.ContainsFunc(i.cfg.Addrs, onLink)) {
			return i, nil
		}
	}
	if r.Interface != "" {
		return nil, fmt.Errorf("route to %v: there is no interface %q", r.To, r.Interface)
	}
	if !r.Via.IsValid() {
		return nil, fmt.Errorf("route to %v: the host has no interface", r.To)
	}
	if len(m.interfaces) > 0 && r.Via.IsLinkLocalUnicast() {
		return m.interfaces[0], nil
	}
	// A /32 or /128 does not show which addresses are on the link. Providers assign such
	// addresses, with a router outside of the prefix (ip-route(8): onlink).
	single := func(p netip.Prefix) bool { return p.IsSingleIP() && p.Addr().Unmap().Is4() == r.Via.Unmap().Is4() }
	for _, i := range m.interfaces {
		if slices.ContainsFunc(i.cfg.Addrs, single) {
			return i, nil
		}
	}
	return nil, fmt.Errorf("route to %v: gateway %v is on no interface's link; give an address with its prefix", r.To, r.Via)
}
