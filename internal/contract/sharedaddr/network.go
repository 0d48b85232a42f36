package sharedaddr

import (
	"net/netip"
	"slices"
	"sync"

	"github.com/ringtail-net/ringtail/hal"
)

// A Network is the kernel's configuration at one moment, as far as it concerns one interface. It is
// not changed after it has been passed to a follower.
type Network struct {
	Addrs      []netip.Prefix // of the interface, including its routes of type local
	Routes     []Route        // over all interfaces, the preferred route first among equal prefixes
	Neighbours []Neighbour    // the interface's permanent entries

	// Deprecated lists those of Addrs that the kernel does not choose as the source of a packet.
	Deprecated []netip.Addr
	// Problems describes each part of the configuration that a host cannot follow, for the log.
	Problems []string

	indexOnce sync.Once
	carried   Table[bool]
}

// A Route is one of the kernel's routes for packets from the interface's addresses. The kernel's
// policy rules have been applied, so the longest matching prefix wins.
type Route struct {
	To  netip.Prefix
	Via netip.Addr // the zero Addr if the prefix is on the link
	Src netip.Addr // the preferred source address; may be the zero Addr
	MTU int        // in bytes; zero if the route has none of its own

	// Elsewhere is true if the route does not leave through the interface. It leaves through another
	// one, leads to the machine itself, or rejects its packets.
	Elsewhere bool
}

// A Neighbour is a permanent entry of the kernel's neighbour table.
type Neighbour struct {
	Addr netip.Addr
	MAC  hal.MAC
}

// Carries reports whether the kernel would send a unicast packet for addr through the interface.
// It ignores the zone of addr. Only the first call allocates.
func (n *Network) Carries(addr netip.Addr) bool {
	n.indexOnce.Do(n.index)
	addr = addr.Unmap()
	carries, _ := n.carried.Lookup(netip.PrefixFrom(addr, addr.BitLen()))
	return carries
}

func (n *Network) index() {
	carried := make(map[netip.Prefix]bool, len(n.Routes))
	for _, route := range slices.Backward(n.Routes) { // the preferred route is written last
		carried[route.To.Masked()] = !route.Elsewhere
	}
	n.carried = NewTable(carried)
}
