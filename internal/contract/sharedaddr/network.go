package sharedaddr

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/hal"
)

// A Network is the kernel's configuration at one moment, as far as it concerns one interface. It is
// not changed after it has been passed to a follower.
type Network struct {
	Addrs     []netip.Prefix // of the interface, including its routes of type local
	Neighbors []Neighbor     // the interface's permanent entries

	// Deprecated lists those of Addrs that the kernel does not choose as the source of a packet.
	Deprecated []netip.Addr
	// RoutesByMark is true if a routing rule looks at a packet's mark (fwmark). Only the firewall
	// knows which mark a client's packets would get, so [Routes] may then be wrong about any client.
	RoutesByMark bool
	// Problems describes each part of the configuration that a host cannot follow, for the log.
	Problems []string
}

// A Neighbor is a permanent entry of the kernel's neighbor table.
type Neighbor struct {
	Addr netip.Addr
	MAC  hal.MAC
}
