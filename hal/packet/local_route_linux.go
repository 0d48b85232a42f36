package packet

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal/internal/netif"
)

// kernelAccepts reports whether the kernel accepts the packets for an address as its own: because one of
// its interfaces has the address, or because a route of type local covers the address.
func kernelAccepts(nl *netlink.Handle, addr netip.Addr) bool {
	routes, _ := nl.RouteGet(addr.Unmap().AsSlice()) // an error means that there is no route
	return len(routes) > 0 && routes[0].Type == unix.RTN_LOCAL
}

// addedLocalRoutes returns the destinations of an interface's routes of type local, except those
// that the kernel has derived from its addresses. Google's guest agent adds such routes for alias
// addresses and load balancers.
func addedLocalRoutes(nl *netlink.Handle, index int) ([]string, error) {
	routes, err := netif.RouteList(nl, func(r netlink.Route) bool {
		return r.Type == unix.RTN_LOCAL && r.Table == unix.RT_TABLE_LOCAL
	})
	if err != nil {
		return nil, fmt.Errorf("the kernel's routes: %w", err)
	}
	var added []string
	for _, r := range routes {
		if r.LinkIndex == index && r.Protocol != unix.RTPROT_KERNEL {
			added = append(added, r.Dst.String())
		}
	}
	slices.Sort(added)
	return slices.Compact(added), nil
}
