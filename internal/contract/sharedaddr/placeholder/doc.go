// Package placeholder keeps the kernel silent on the ports that a host has taken.
//
// The kernel receives every packet that a packet socket receives. If it has no socket on the port,
// it answers with a reset or with "port unreachable". A placeholder is an ordinary socket of the
// kernel on that port, which drops the host's packets. It also keeps other programs from the port,
// and it disappears with the process. All other packets reach the socket as usual, so it serves the
// clients on this machine and on other interfaces.
//
//	// fd is a bound TCP socket
//	p, err := placeholder.New(fd, placeholder.Packets{Interface: index, Addrs: addrs})
//	err = unix.Listen(fd, backlog)
//	…
//	p.Close()
//
// The package works only on Linux.
package placeholder

import "net/netip"

// Packets describes the packets that belong to the host: the unicast packets that arrive at an
// interface for one of some addresses.
type Packets struct {
	Interface int // its index
	Addrs     []netip.Addr
}
