package dhcp

import "net/netip"

// UDP ports (RFC 2131, section 4.1).
const (
	ServerPort = 67
	ClientPort = 68
)

// Config is the configuration of a Client.
type Config struct {
	MAC [6]byte
	// ID is the client identifier (option 61). It must be unique on the link, also
	// among clients with the same MAC address.
	ID []byte
	// HostName is sent to servers (option 12), unless it is empty.
	HostName string
	// MTU is the size of the longest IP packet that the caller can pass on unfragmented, in bytes.
	MTU int
	// Rand returns random numbers for transaction IDs and for the jitter of delays. An attacker
	// who can predict the numbers can respond in place of a server.
	Rand func() uint32
}

// A State is the state of a client. All states except Checking and Stopped are defined in RFC 2131,
// section 4.4.
type State uint8

// The states.
const (
	Selecting  State = iota // the client asks for an address
	Requesting              // the client has chosen an offer and requests it
	Checking                // the caller checks the address for duplicates
	Bound
	Renewing  // the client asks the server of its lease to extend it
	Rebinding // the client asks all servers to extend the lease
	Rebooting // the client asks all servers whether its lease is valid on this link
	Stopped
)

func (s State) String() string {
	return [...]string{"selecting", "requesting", "checking", "bound", "renewing", "rebinding", "rebooting", "stopped"}[s%8]
}

// An Event is a change of the lease.
type Event uint8

// The events.
const (
	None   Event = iota
	Check        // check whether another host has the address of Lease, then call Checked
	Leased       // Lease can be used: it is new, was extended, or has changed
	Lost         // the lease must not be used any more
)

// A Step is the caller's next work: first to send the message, then to handle the event.
type Step struct {
	// Message is the payload of a datagram from ClientPort to ServerPort, or nil.
	Message []byte
	// From is the datagram's source address, which is unspecified as long as there is no lease.
	From netip.Addr
	// To is the datagram's destination, which may be the broadcast address.
	To netip.Addr

	Event Event
}

// Broadcast is the address of all hosts of a link.
var Broadcast = netip.AddrFrom4([4]byte{255, 255, 255, 255})

// Counters are the numbers of messages that a client has sent and received since it was created.
type Counters struct {
	Sent, Received map[string]uint64 // by message type
	Ignored        map[string]uint64 // received messages that were ignored, by reason
}
