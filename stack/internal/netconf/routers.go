package netconf

import (
	"log/slog"
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
)

// A router is the next hop of a route from DHCP or from an advertisement. The host probes each one, by ARP or by a
// neighbour solicitation, and prefers those that respond (RFC 4861, section 6.3.6; RFC 1122, section 3.3.1.4).
// gVisor's own probes would not do: they begin up to 50 s after a router has failed, and only for one in use.
type router struct {
	addr   netip.Addr
	mac    tcpip.LinkAddress // empty: it has not responded since the last move
	wait   int               // calls of watch until its next probe
	probes int               // since its last response
	isHost bool              // its last neighbour advertisement had no router flag (RFC 4861, section 7.2.5)
}

// probeEvery is the number of calls of watch, so of seconds, between two probes of a router. A probe without a
// response is repeated each second, until the router counts as silent.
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

// learnedRoutes returns the routes through routers, from DHCP and from advertisements. The routes whose routers are
// silent, are hosts now or are on a link that is down come last. It also updates the routers of the interfaces.
func (m *Manager) learnedRoutes() []tcpip.Route {
	var working, others []tcpip.Route
	for _, i := range m.interfaces {
		var routers []*router
		add := func(to netip.Prefix, via netip.Addr) {
			r, route := i.router(via), tcpip.Route{Destination: gv.Subnet(to), Gateway: gv.Address(via), NIC: i.id}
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

// probeRouters sends the probes that are due. If the last router of IPv4 or of IPv6 that has responded falls silent,
// the host may be in another network.
func (i *iface) probeRouters() {
	for _, r := range i.routers {
		if r.wait--; r.wait > 0 {
			continue
		}
		mac := r.mac
		if r.probes > 0 {
			mac = "" // to all hosts: another host may have the address now
		}
		if i.m.neighbors.probe(Neighbor{i.id, gv.Address(r.addr)}, mac) != nil {
			continue // there is no source address yet
		}
		if r.probes++; r.isSilent() {
			r.wait = probeEvery
		}
		if r.probes != maxProbes+1 {
			continue
		}
		i.log(slog.LevelWarn, "a router does not answer", "router", r.addr)
		i.m.events.Dirty()
		i.moved = i.moved || r.mac != "" && i.allSilent(r.addr)
	}
}

// allSilent reports whether all routers with the IP version of an address are silent.
func (i *iface) allSilent(like netip.Addr) bool {
	return !slices.ContainsFunc(i.routers, func(r *router) bool { return r.addr.Is4() == like.Is4() && !r.isSilent() })
}

// routerAnswered records an ARP packet or a neighbour advertisement, if it is from a router. mac may be empty.
func (m *Manager) routerAnswered(k Neighbor, mac tcpip.LinkAddress, isRouter bool) {
	i := m.interfaceOf(k.nic)
	if i == nil {
		return
	}
	r := i.router(k.ip())
	if r == nil {
		return
	}
	if mac != "" && mac != r.mac {
		if r.mac != "" && r.probes < 2 {
			return // a router can have several MAC addresses, and the known one has not failed
		}
		i.moved = i.moved || r.mac != "" // many networks have the same router address (RFC 4436, RFC 6059)
		r.mac = mac
	}
	i.moved = i.moved || i.allSilent(r.addr) // the network is back, or another one is there
	isHost := r.addr.Is6() && !isRouter
	if r.isSilent() || r.isHost != isHost {
		m.events.Dirty()
	}
	r.wait, r.probes, r.isHost = probeEvery, 0, isHost
}
