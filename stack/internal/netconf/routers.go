package netconf

import (
	"log/slog"
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
)

// A router is the next hop of a route from DHCP or from an advertisement. The host probes each
// router, by ARP or by a neighbor solicitation, and prefers the routers that respond (RFC 4861,
// section 6.3.6; RFC 1122, section 3.3.1.4). gVisor's own probes are not enough: they begin up to
// 50 s after a router has failed, and only for a router that is in use.
type router struct {
	addr   netip.Addr
	mac    tcpip.LinkAddress // empty if the router has not responded since the last move
	wait   int               // the number of calls of watch until the next probe
	probes int               // the number of probes since the router's last response

	// isHost is true if the router's last neighbor advertisement had no router flag (RFC 4861,
	// section 7.2.5).
	isHost bool
}

// probeEvery is the interval between two probes of a router, in calls of watch, which runs every
// second. A probe without a response is repeated each second, until the router counts as silent.
const probeEvery = 5

func (r *router) isSilent() bool { return r.probes > maxProbes }

// router returns the router with an address, or nil.
func (i *iface) router(a netip.Addr) *router {
	for _, r := range i.routers {
		if r.addr == a {
			return r
		}
	}
	return nil
}

// learnedRoutes returns the routes through routers, from DHCP and from advertisements. A route
// comes last if its router is silent, has become a host, or is on a link that is down.
// learnedRoutes also updates the routers of the interfaces.
func (m *Manager) learnedRoutes() []tcpip.Route {
	var working, others []tcpip.Route
	for _, i := range m.interfaces {
		var routers []*router
		add := func(to netip.Prefix, via netip.Addr) {
			route := tcpip.Route{Destination: gv.Subnet(to), Gateway: gv.Address(via), NIC: i.id}
			r := i.router(via)
			if r == nil {
				r = &router{addr: via}
				i.routers = append(i.routers, r)
			}
			if !slices.Contains(routers, r) {
				routers = append(routers, r)
			}
			if r.isSilent() || r.isHost || i.linkDown {
				others = append(others, route)
			} else {
				working = append(working, route)
			}
		}
		if l := i.lease(); l != nil {
			for _, r := range l.Routes {
				if r.Via.IsValid() {
					add(r.To, r.Via)
				}
			}
		}
		for _, e := range i.ra.routes {
			add(e.value.to, e.value.via)
		}
		i.routers = routers
	}
	return append(working, others...)
}

// probeRouters sends the probes that are due. If the last responding IPv4 router, or the last
// responding IPv6 router, falls silent, the host may have moved to another network.
func (i *iface) probeRouters() {
	for _, r := range i.routers {
		r.wait--
		if r.wait > 0 {
			continue
		}
		mac := r.mac
		if r.probes > 0 {
			mac = "" // ask all hosts, because another host may have the address now
		}
		err := requestMAC(i.m.st, Neighbor{i.id, gv.Address(r.addr)}, tcpip.Address{}, mac)
		if err != nil {
			continue // there is no source address yet
		}
		r.probes++
		if r.isSilent() {
			r.wait = probeEvery
		}
		justFellSilent := r.probes == maxProbes+1
		if !justFellSilent {
			continue
		}
		i.log(slog.LevelWarn, "a router does not answer", "router", r.addr)
		i.m.events.Dirty()
		if r.mac != "" && i.allSilent(r.addr) {
			i.moved = true
		}
	}
}

// allSilent reports whether all routers of the same address family as like are silent.
func (i *iface) allSilent(like netip.Addr) bool {
	return !slices.ContainsFunc(i.routers, func(r *router) bool { return r.addr.Is4() == like.Is4() && !r.isSilent() })
}

// handleRouterReply records an ARP packet or a neighbor advertisement, if it is from a router. mac
// may be empty.
func (m *Manager) handleRouterReply(k Neighbor, mac tcpip.LinkAddress, isRouter bool) {
	i := m.interfaceOf(k.nic)
	if i == nil {
		return
	}
	r := i.router(k.ip())
	if r == nil {
		return
	}
	if mac != "" && mac != r.mac {
		if r.mac != "" {
			if r.probes < 2 {
				return // a router can have several MAC addresses, and the known one has not failed
			}
			i.moved = true // many networks have the same router address (RFC 4436, RFC 6059)
		}
		r.mac = mac
	}
	if i.allSilent(r.addr) {
		i.moved = true // either the network is back, or the host is on another network
	}
	isHost := r.addr.Is6() && !isRouter
	if r.isSilent() || r.isHost != isHost {
		m.events.Dirty()
	}
	r.wait = probeEvery
	r.probes = 0
	r.isHost = isHost
}
