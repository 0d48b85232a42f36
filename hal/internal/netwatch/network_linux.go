package netwatch

import (
	"fmt"
	"net/netip"
	"slices"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// readNetwork returns the kernel's configuration as it concerns the interface with an index.
func readNetwork(c *conn, index int, mtu6 ipv6MTU) (*sharedaddr.Network, error) {
	addrs, err := dump(c, unix.RTM_GETADDR, make([]byte, unix.SizeofIfAddrmsg), parseAddr)
	if err != nil {
		return nil, fmt.Errorf("addresses: %w", err)
	}
	routes, err := readLocalRoutes(c, index)
	if err != nil {
		return nil, fmt.Errorf("routes: %w", err)
	}
	neighbors, err := dump(c, unix.RTM_GETNEIGH, make([]byte, unix.SizeofNdMsg), func(m []byte) (sharedaddr.Neighbor, bool) {
		n, ok := parseNeighbor(m)
		return n.Neighbor, ok && n.permanent && n.index == index
	})
	if err != nil {
		return nil, fmt.Errorf("neighbors: %w", err)
	}
	slices.SortFunc(neighbors, func(a, b sharedaddr.Neighbor) int { return a.Addr.Compare(b.Addr) })
	routesByMark, err := hasMarkRule(c)
	if err != nil {
		return nil, fmt.Errorf("routing rules: %w", err)
	}

	b := networkBuilder{index: index, network: &sharedaddr.Network{Neighbors: neighbors, RoutesByMark: routesByMark}}
	if slices.ContainsFunc(addrs, func(a kernelAddr) bool { return a.index == index && a.prefix.Addr().Is6() }) {
		// A link that is down may keep its addresses but not its routes, and then has no clients.
		if _, err := mtu6.read(); err != nil && c.isRunning(index) {
			b.addProblem("the interface's IPv6 MTU cannot be read (%v); if it is below the link's MTU, set --mtu", err)
		}
	}
	b.addAddrs(addrs, routes)
	return b.network, nil
}

// readLocalRoutes returns the interface's routes of type local. It asks for the local table only,
// because the other tables may have a million routes.
func readLocalRoutes(c *conn, index int) (routes []route, _ error) {
	for _, family := range []byte{unix.AF_INET, unix.AF_INET6} {
		header := [unix.SizeofRtMsg]byte{0: family, 4: unix.RT_TABLE_LOCAL}
		list, err := dump(c, unix.RTM_GETROUTE, header[:], func(m []byte) (route, bool) {
			r := parseRoute(m)
			return r, m[0] == family && r.isLocalOn(index)
		})
		if err != nil && err != unix.ENOENT { // the kernel creates the table with its first route
			return nil, err
		}
		routes = append(routes, list...)
	}
	return routes, nil
}

// A networkBuilder converts the kernel's lists to the Network of one interface.
type networkBuilder struct {
	index   int
	network *sharedaddr.Network
}

// addAddrs adds the interface's addresses, and then those for which it only has a route of type
// local. Google's guest agent adds the addresses of load balancers in that way.
func (b *networkBuilder) addAddrs(addrs []kernelAddr, routes []route) {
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
		switch {
		case !isUnicast(r.to.Addr()):
		case r.to.IsSingleIP():
			add(r.to, true)
		default:
			b.addProblem("the local route to %v is a range, and the host shares single addresses only", r.to)
		}
	}
}

// maxProblems limits Network.Problems, because thousands of routes may have the same problem.
const maxProblems = 8

func (b *networkBuilder) addProblem(format string, args ...any) {
	n := b.network
	if len(n.Problems) >= maxProblems {
		return
	}
	if problem := fmt.Sprintf(format, args...); !slices.Contains(n.Problems, problem) {
		n.Problems = append(n.Problems, problem)
	}
}
