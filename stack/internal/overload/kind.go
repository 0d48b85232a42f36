package overload

// A Kind groups packets for a [Share].
type Kind uint8

// The kinds of packets. All but Wanted are slow packets. A storm of one kind does not stop the
// packets of another kind.
const (
	Wanted Kind = iota // a packet for a connection, a listener or a datagram socket

	ClosedPort  // a SYN that gets a reset
	Stray       // another TCP segment for no connection, which may get a reset
	Unreachable // a datagram for a closed port or an unknown protocol, which gets an ICMP error
	Ping        // an echo request
	Ignored     // a packet that has no effect, such as a packet for another host's address
	Fragment    // an IP fragment
	Error       // an ICMP error that a socket may need

	NeighborRequest // a request for the host's MAC address
	NeighborReply   // a reply to the host's request for a MAC address
	Announcement    // any other message of ARP, neighbor discovery, IGMP or MLD

	// These packets keep the host connected. They are not Wanted, because a storm can forge them.
	FromGateway  // one of the three kinds above, from a gateway or the DHCP server
	FromNeighbor // the same from a neighbor that a socket uses
	Lease        // a DHCP message for the host's MAC address
	TooBig       // a "packet too big" for a connection

	Kinds // the number of kinds
)
