package wgquick

import (
	"net/netip"
	"syscall"

	"github.com/vishvananda/netlink"
)

// A routeTable reads the routes of the network namespace in which it was opened. Its methods return 0 if there is no such route,
// or if netlink is not available.
type routeTable struct{ handle *netlink.Handle }

func openRouteTable() routeTable {
	handle, err := netlink.NewHandle(syscall.NETLINK_ROUTE)
	if err != nil {
		return routeTable{}
	}
	return routeTable{handle}
}

func (t routeTable) close() {
	if t.handle != nil {
		t.handle.Close()
	}
}

// mtuTo returns the MTU of the route to an address. That is the path MTU, if the kernel has learned one.
func (t routeTable) mtuTo(a netip.Addr) int {
	if t.handle == nil {
		return 0
	}
	return t.mtuOfFirst(t.handle.RouteGet(a.AsSlice()))
}

// defaultMTU returns the MTU of the default route of IPv4.
func (t routeTable) defaultMTU() int {
	if t.handle == nil {
		return 0
	}
	return t.mtuOfFirst(t.handle.RouteListFiltered(netlink.FAMILY_V4, &netlink.Route{}, netlink.RT_FILTER_DST))
}

func (t routeTable) mtuOfFirst(routes []netlink.Route, err error) int {
	if err != nil || len(routes) == 0 {
		return 0
	}
	if routes[0].MTU != 0 {
		return routes[0].MTU
	}
	link, err := t.handle.LinkByIndex(routes[0].LinkIndex)
	if err != nil {
		return 0
	}
	return link.Attrs().MTU
}
