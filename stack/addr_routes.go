package stack

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// prefixes returns the addresses of an interface, each with the length of its prefix: from the
// configuration, from DHCP, and under the prefixes that routers advertise. The link-local
// addresses that gVisor generates are not among them.
func (i *iface) prefixes() []netip.Prefix {
	list := i.configured()
	if l := i.lease(); l != nil {
		list = append(list, l.Addr)
	}
	for _, a := range i.auto {
		if a.usable && !a.Addr().IsLinkLocalUnicast() {
			list = append(list, a.Prefix)
		}
	}
	return list
}

// configured returns the configured addresses that the host has.
func (i *iface) configured() []netip.Prefix {
	return slices.DeleteFunc(slices.Clone(i.addrs), func(p netip.Prefix) bool { return slices.Contains(i.taken, p.Addr().Unmap()) })
}

// onLink returns the prefixes whose addresses are reached on the interface's link,
// without a router. An advertised prefix is one only if the router advertises it as
// on-link.
func (i *iface) onLink() []netip.Prefix {
	list := slices.Clone(i.followedOnLink)
	for _, p := range i.addrs {
		list = append(list, p.Masked())
	}
	if l := i.lease(); l != nil {
		list = append(list, l.Addr.Masked())
		for _, r := range l.Routes {
			if !r.Via.IsValid() {
				list = append(list, r.To)
			}
		}
	}
	return append(list, i.ra.onLink.values()...)
}

// has6 reports whether the interface has IPv6 addresses, or will get them.
func (i *Interface) has6() bool {
	return i.SLAAC || slices.ContainsFunc(i.Addrs, func(p netip.Prefix) bool { return p.Addr().Is6() })
}

// resolveRoutes converts the configured routes for gVisor.
func (h *Host) resolveRoutes(routes []Route) error {
	for _, r := range routes {
		i, err := h.routeInterface(r)
		if err != nil {
			return err
		}
		h.routes = append(h.routes, tcpip.Route{Destination: gv.Subnet(r.To), Gateway: gv.Address(r.Via), NIC: i.id})
	}
	return nil
}

// routeTable returns the routes for gVisor, which takes the longest prefix that contains
// the destination, and the first one if there are several. So on-link prefixes
// come first, also those from DHCP. Then come configured routes, and then routes through routers, from
// DHCP and from advertisements.
func (h *Host) routeTable() []tcpip.Route {
	if h.core != nil && h.core.followed != nil {
		return h.core.followed.routes
	}
	table := []tcpip.Route{
		{Destination: header.IPv4LoopbackSubnet, NIC: gv.Loopback},
		{Destination: header.IPv6Loopback.WithPrefix().Subnet(), NIC: gv.Loopback},
	}
	var down []tcpip.Route // another interface may be on the same link
	for _, i := range h.interfaces {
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
	if len(h.interfaces) > 0 {
		table = append(table,
			tcpip.Route{Destination: gv.Subnet(netip.MustParsePrefix("224.0.0.0/4")), NIC: h.interfaces[0].id},
			tcpip.Route{Destination: gv.Subnet(netip.MustParsePrefix("ff00::/8")), NIC: h.interfaces[0].id})
	}
	return slices.Concat(table, down, h.routes, h.learnedRoutes())
}

func (h *Host) routeInterface(r Route) (*iface, error) {
	for _, i := range h.interfaces {
		if r.Interface == i.name {
			return i, nil
		}
		onLink := func(p netip.Prefix) bool { return p.Masked().Contains(r.Via) }
		if r.Interface == "" && (!r.Via.IsValid() || slices.ContainsFunc(i.addrs, onLink)) {
			return i, nil
		}
	}
	if r.Interface != "" {
		return nil, fmt.Errorf("%w: route to %v: there is no interface %q", ErrConfig, r.To, r.Interface)
	}
	if !r.Via.IsValid() {
		return nil, fmt.Errorf("%w: route to %v: the host has no interface", ErrConfig, r.To)
	}
	if len(h.interfaces) > 0 && r.Via.IsLinkLocalUnicast() {
		return h.interfaces[0], nil
	}
	// A /32 or /128 does not show which addresses are on the link. Providers assign such
	// addresses, with a router outside of the prefix (ip-route(8): onlink).
	single := func(p netip.Prefix) bool { return p.IsSingleIP() && p.Addr().Unmap().Is4() == r.Via.Unmap().Is4() }
	for _, i := range h.interfaces {
		if slices.ContainsFunc(i.addrs, single) {
			return i, nil
		}
	}
	return nil, fmt.Errorf("%w: route to %v: gateway %v is on no interface's link; give an address with its prefix", ErrConfig, r.To, r.Via)
}

// reconfigure applies changes of addresses, routes and leases: to gVisor's route table,
// to the limit of next hops, and to the result of Leases. Then it satisfies the
// requirements of Ready that leases and generated addresses meet. It is called within the
// turn, with no lock of gVisor held.
func (h *Host) reconfigure() {
	if table := h.routeTable(); !slices.Equal(table, h.table) {
		h.st.SetRouteTable(table)
		if h.table != nil {
			h.ipWrapper.RoutesChanged(h.st.GetRouteTable())
		}
		h.table = table
	}
	h.routeCache.Clear()
	h.flows.invalidate()
	if h.intercepts.transit != nil {
		h.intercepts.transit.Renew()
	}
	h.shrinkConnections()
	for _, i := range h.interfaces {
		h.neighbors.setPrefixes(i.id, i.onLink())
		if !h.inspected || h.bypassesIP {
			i.bridge.StartEarlyDemux(h.st, i.id, i.onLink(), !h.inspected)
		}
	}
	h.shareAddresses()
	h.publish()
	for _, i := range h.interfaces {
		if i.lease() != nil {
			h.readiness.satisfy(requirement{nic: i.id, kind: needLease})
		}
		for _, a := range i.auto {
			switch {
			case a.usable && a.Addr().IsLinkLocalUnicast():
				h.readiness.satisfy(requirement{nic: i.id, kind: needLinkLocal})
			case a.usable:
				h.readiness.satisfy(requirement{nic: i.id, kind: needAdvertised})
			}
		}
	}
}

func (h *Host) interfaceOf(id tcpip.NICID) *iface {
	for _, i := range h.interfaces {
		if i.id == id {
			return i
		}
	}
	return nil
}
