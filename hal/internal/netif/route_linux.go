package netif

import (
	"errors"
	"fmt"
	"slices"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"
)

// DefaultRoute returns a description of the default route over an interface, or over one that sends
// through it, such as its bridge, its bond or a VLAN: "via" and the gateway, "yes" for a route without
// a gateway, or "" if there is no such route in any table.
func DefaultRoute(nl *netlink.Handle, link *netlink.LinkAttrs) (string, error) {
	routes, err := RouteList(nl, isDefault)
	if err != nil {
		return "", fmt.Errorf("routes over interface %s: %w", link.Name, err)
	}
	links, err := ReadList(nl.LinkList)
	if err != nil {
		return "", fmt.Errorf("interfaces above %s: %w", link.Name, err)
	}
	users := usersOf(link, links)
	for _, r := range routes {
		if leadsOver(r, users) {
			if r.Gw != nil {
				return "via " + r.Gw.String(), nil
			}
			return "yes", nil
		}
	}
	return "", nil
}

// DefaultRouteOf is DefaultRoute for the interface of a name. It returns "" if there is no such
// interface.
func DefaultRouteOf(name string) (string, error) {
	nl, err := NewHandle()
	if err != nil {
		return "", err
	}
	defer nl.Close()
	link, err := nl.LinkByName(name)
	if errors.As(err, new(netlink.LinkNotFoundError)) {
		return "", nil
	}
	if err != nil {
		return "", fmt.Errorf("looking for interface %s: %w", name, err)
	}
	return DefaultRoute(nl, link.Attrs())
}

func isDefault(r netlink.Route) bool {
	if r.Type != unix.RTN_UNICAST {
		return false
	}
	if r.Dst == nil {
		return true
	}
	ones, _ := r.Dst.Mask.Size()
	return ones == 0 && r.Dst.IP.IsUnspecified()
}

// usersOf returns the numbers of the interfaces that send through link: itself, the bridge or bond
// that it belongs to, VLANs and macvlan interfaces on it, and those that send through these.
func usersOf(link *netlink.LinkAttrs, links []netlink.Link) []int {
	users := []int{link.Index}
	add := func(index int) {
		if index > 0 && !slices.Contains(users, index) {
			users = append(users, index)
		}
	}
	add(link.MasterIndex)
	for i := 0; i < len(users); i++ {
		for _, l := range links {
			a := l.Attrs()
			if a.Index == users[i] {
				add(a.MasterIndex)
			}
			if a.ParentIndex == users[i] && !parentIsElsewhere(l) {
				add(a.Index)
			}
		}
	}
	return users
}

// parentIsElsewhere reports whether the parent of an interface is the other end of its cable, or has
// its number in another namespace.
func parentIsElsewhere(l netlink.Link) bool {
	return l.Type() == "veth" || l.Type() == "netkit" || l.Attrs().NetNsID >= 0
}

func leadsOver(r netlink.Route, users []int) bool {
	if slices.Contains(users, r.LinkIndex) {
		return true
	}
	return slices.ContainsFunc(r.MultiPath, func(hop *netlink.NexthopInfo) bool { return slices.Contains(users, hop.LinkIndex) })
}
