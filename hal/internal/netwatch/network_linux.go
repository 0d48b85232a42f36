package netwatch

import (
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// readNetwork returns the kernel's configuration as it concerns the interface with an index.
func readNetwork(d *dumper, index int) (*sharedaddr.Network, error) {
	addrs, err := dump(d, unix.RTM_GETADDR, unix.SizeofIfAddrmsg, parseAddr)
	if err != nil {
		return nil, fmt.Errorf("addresses: %w", err)
	}
	routes, err := readRoutes(d)
	if err != nil {
		return nil, fmt.Errorf("routes: %w", err)
	}
	rules, err := dump(d, unix.RTM_GETRULE, sizeofRuleHeader, parseRule)
	if err != nil && err != unix.EOPNOTSUPP { // a kernel without policy routing
		return nil, fmt.Errorf("routing rules: %w", err)
	}
	neighbours, err := dump(d, unix.RTM_GETNEIGH, unix.SizeofNdMsg, func(m []byte) (sharedaddr.Neighbour, bool) {
		n, ok := parseNeighbour(m)
		return n.Neighbour, ok && n.permanent && n.index == index
	})
	if err != nil {
		return nil, fmt.Errorf("neighbours: %w", err)
	}
	slices.SortFunc(neighbours, func(a, b sharedaddr.Neighbour) int { return a.Addr.Compare(b.Addr) })

	b := networkBuilder{index: index, network: &sharedaddr.Network{Neighbours: neighbours}}
	b.addAddrs(addrs, routes)
	for _, unspecified := range []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()} {
		b.addRoutes(newPolicy(b.primaryAddr(unspecified), rules, routes))
	}
	return b.network, nil
}

// readRoutes returns the routes of all tables that have a live hop, without their dead hops. It
// replaces nexthop objects by their hops.
func readRoutes(d *dumper) ([]kernelRoute, error) {
	routes, err := dump(d, unix.RTM_GETROUTE, unix.SizeofRtMsg, parseRoute)
	if err != nil {
		return nil, err
	}
	objects := map[uint32]nexthop{}
	if slices.ContainsFunc(routes, func(r kernelRoute) bool { return r.nexthop != 0 }) {
		list, err := dump(d, unix.RTM_GETNEXTHOP, sizeofNhmsg, parseNexthop)
		if err != nil {
			return nil, err
		}
		for _, n := range list {
			objects[n.id] = n
		}
	}
	live := routes[:0]
	for _, r := range routes {
		if object, ok := objects[r.nexthop]; ok {
			r.hops = object.hops(objects)
		}
		r.hops = slices.DeleteFunc(r.hops, func(h hop) bool { return h.dead })
		if len(r.hops) > 0 {
			live = append(live, r)
		}
	}
	return live, nil
}

// hops returns the object's hop, or the hops of its members. Groups cannot be nested.
func (n nexthop) hops(objects map[uint32]nexthop) []hop {
	if n.members == nil {
		return []hop{n.hop}
	}
	hops := make([]hop, len(n.members))
	for i, id := range n.members {
		hops[i] = objects[id].hop
	}
	return hops
}

// A networkBuilder converts the kernel's lists to the Network of one interface.
type networkBuilder struct {
	index   int
	network *sharedaddr.Network
}

// addAddrs adds the interface's addresses, and then those for which it only has a route of type
// local. Google's guest agent adds the addresses of load balancers in that way.
func (b *networkBuilder) addAddrs(addrs []kernelAddr, routes []kernelRoute) {
	n := b.network
	added := map[netip.Addr]bool{}
	add := func(p netip.Prefix, deprecated bool) {
		if added[p.Addr()] {
			return
		}
		added[p.Addr()] = true
		n.Addrs = append(n.Addrs, p)
		if deprecated {
			n.Deprecated = append(n.Deprecated, p.Addr())
		}
	}
	for _, a := range addrs {
		if a.index == b.index {
			add(a.prefix, a.deprecated)
		}
	}
	for _, r := range routes {
		isLocal := r.kind == unix.RTN_LOCAL && r.table == unix.RT_TABLE_LOCAL
		switch {
		case !isLocal || r.hops[0].index != b.index || !isUnicast(r.to.Addr()):
		case r.to.IsSingleIP():
			add(r.to, true)
		default:
			b.addProblem("the local route to %v is a range, and the host shares single addresses only", r.to)
		}
	}
}

// primaryAddr returns the interface's first global address of a family, or else unspecified, which
// names the family. A host has one route table, so the rules for this address apply to all others.
func (b *networkBuilder) primaryAddr(unspecified netip.Addr) netip.Addr {
	for _, p := range b.network.Addrs {
		if p.Addr().Is4() == unspecified.Is4() && p.Addr().IsGlobalUnicast() {
			return p.Addr()
		}
	}
	return unspecified
}

// addRoutes adds the policy's preferred route for each prefix. If that route leads elsewhere, it
// also adds the best route through the interface, which the host needs for its responses.
func (b *networkBuilder) addRoutes(p *policy) {
	n := b.network
	for _, to := range p.prefixes {
		candidates := p.lookup(to)
		route, position := b.firstThroughInterface(candidates)
		// Every interface has a route to the link-local prefix, and a zone chooses among them.
		isLinkLocal := to.Addr().Is6() && to.Addr().IsLinkLocalUnicast()
		if position < 0 || (position > 0 && !isLinkLocal) {
			n.Routes = append(n.Routes, sharedaddr.Route{To: to, Elsewhere: true})
		}
		if position >= 0 {
			route.To = to
			n.Routes = append(n.Routes, route)
		}
	}
}

// firstThroughInterface returns the first route that a host on the interface can use, and its
// position in routes, or -1. Of an ECMP route, it uses the first hop on the interface.
func (b *networkBuilder) firstThroughInterface(routes []kernelRoute) (_ sharedaddr.Route, position int) {
	for position, r := range routes {
		for _, h := range r.hops {
			switch {
			case r.kind != unix.RTN_UNICAST || h.index != b.index:
			case h.encapsulated:
				b.addProblem("the route to %v encapsulates its packets, which the host cannot do", r.to)
			case h.via.IsValid() && h.via.Is4() != r.to.Addr().Is4():
				b.addProblem("the IPv4 route to %v has an IPv6 gateway, which the host cannot use", r.to)
			default:
				return sharedaddr.Route{Via: h.via, Src: b.sourceOf(r, h), MTU: r.mtu}, position
			}
		}
	}
	return sharedaddr.Route{}, -1
}

// sourceOf returns the source address that the kernel prefers on a route. Without one in the route,
// IPv4 uses the first address in the gateway's subnet, or else the first address. IPv6 chooses by
// the destination (RFC 6724).
func (b *networkBuilder) sourceOf(r kernelRoute, h hop) netip.Addr {
	if r.src.IsValid() || r.to.Addr().Is6() {
		return r.src
	}
	var first netip.Addr
	for _, p := range b.network.Addrs {
		if p.Contains(h.via) {
			return p.Addr()
		}
		if !first.IsValid() && p.Addr().Is4() {
			first = p.Addr()
		}
	}
	return first
}

// maxProblems limits Network.Problems, because thousands of routes may have the same problem.
const maxProblems = 8

func (b *networkBuilder) addProblem(format string, to netip.Prefix) {
	n := b.network
	if len(n.Problems) >= maxProblems {
		return
	}
	if problem := fmt.Sprintf(format, to); !slices.Contains(n.Problems, problem) {
		n.Problems = append(n.Problems, problem)
	}
}
