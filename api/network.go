package api

import "fmt"

// A Network is a kind of socket. TCP and UDP without a number are dual-stack: they accept both IPv4
// and IPv6.
type Network uint8

// The networks. ICMP sockets send and receive echo messages as datagrams whose
// port is the echo identifier (what Linux calls ping sockets). Memory is the network of
// [LibOS.MemoryQueue]: [LibOS.Socket] and [ParseNetwork] do not accept it.
const (
	TCP Network = iota + 1
	TCP4
	TCP6
	UDP
	UDP4
	UDP6
	ICMP4
	ICMP6
	Memory
)

var networkNames = [...]string{"", "tcp", "tcp4", "tcp6", "udp", "udp4", "udp6", "icmp4", "icmp6"}

// ParseNetwork returns the network of a name as in package net: "tcp", "udp6", ….
func ParseNetwork(name string) (Network, bool) {
	for i, n := range networkNames {
		if n == name && i > 0 {
			return Network(i), true
		}
	}
	return 0, false
}

func (n Network) String() string {
	if n == Memory {
		return "memory"
	}
	if n > 0 && int(n) < len(networkNames) {
		return networkNames[n]
	}
	return fmt.Sprintf("Network(%d)", uint8(n))
}

// Stream reports whether sockets of n carry bytes without boundaries.
func (n Network) Stream() bool { return n <= TCP6 }

// Shut selects the directions that a shutdown closes.
type Shut uint8

// The directions of a shutdown.
const (
	ShutRead Shut = 1 << iota
	ShutWrite
)
