package stack

import (
	"log/slog"
	"net/netip"

	"github.com/ringtail-net/ringtail/hal"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// Config describes a host. The zero value is a host without an interface, which
// reaches only itself.
type Config struct {
	// Name appears in errors, logs and statistics. Empty: "host".
	Name string

	// Interfaces are the devices of the host. It owns them from New on, and
	// Close closes them.
	Interfaces []Interface

	// Routes are added to those of the interfaces' own prefixes. The longest
	// prefix wins. A default gateway is a route to 0.0.0.0/0 or ::/0.
	Routes []Route

	// Cores is on how many processors the host can work at once, at most [MaxCores]. Zero: one. Each core has queues of its
	// own of each device. A device with fewer queues works too, but more slowly. More than one core excludes Forward and
	// Foreign.
	Cores int

	// Limits bound the memory and connections that peers can make the host use.
	Limits Limits

	// Forward forwards packets between the interfaces, as a router does. The
	// limits of connections and of their memory do not count forwarded packets.
	// Off by default: the host drops packets for other hosts.
	Forward bool

	// TCP selects the implementation of TCP: [TCPRingtail] or [TCPGVisor]. Empty: Ringtail's, but
	// gVisor's in a program that links package gvisorlink. With Foreign or Barrier it is always gVisor's.
	TCP string

	// Congestion is the congestion control of new sockets: "cubic", "bbr" or "reno". gVisor's TCP has no BBR.
	// Empty: "cubic", but "reno" on gVisor's TCP.
	Congestion string

	// RACK turns on RFC 8985 loss detection in gVisor's TCP. Ringtail's always has it. Off by default:
	// gVisor's version takes reordered segments for lost ones, and a transfer can stall for
	// ever (docs/internals/upstream.md, "RACK retransmits too much").
	RACK bool

	// Acked makes the socket option [api.Acked] available. On gVisor's TCP it costs a copy of the
	// connection's state, about 1.4 KB of garbage, for every received segment. With Foreign it does nothing.
	Acked bool

	// Prompt defers nothing to the next turn. Off by default: pure acknowledgements wait a
	// moment for the application's answer, which acknowledges too. Ops of a caller that has
	// more to submit also wait (docs/internals/design.md, "Delayed acknowledgements"), and so do datagrams
	// that are written in quick succession ("Datagram trains").
	Prompt bool

	// BlockThread lets a goroutine that waits alone keep its thread for a moment before it parks: see [hal.ThreadBlocker].
	// It is for goroutines that are locked to their threads, as in a library that C calls. Off by default, because it
	// delays other goroutines.
	BlockThread bool `json:",omitempty"`

	// NoAddressCheck uses addresses without duplicate address detection. The host is
	// ready a second earlier, and does not detect that another host has the same
	// address. Addresses from DHCP are always checked (RFC 2131).
	NoAddressCheck bool

	// ReadBuffer and WriteBuffer are the sizes, in bytes, of a new TCP
	// socket's buffers. Zero: 1 MiB each. The host enlarges the buffers of a busy
	// connection, up to a small part of Limits.MemoryPerPeer, unless the program
	// has set their sizes by a socket option.
	ReadBuffer, WriteBuffer int

	// Logger gets the messages for operators. Nil: no log.
	Logger *slog.Logger `json:"-"`

	// Foreign lets other code call gVisor's stack from its own goroutines: see
	// package gvisorlink. TCP is then not processed inline, which costs speed and
	// determinism.
	Foreign bool

	// Barrier processes TCP by gVisor's Pause and Resume instead of inline:
	// slower, and exact as well. Unless Foreign is set, the host also does so with
	// an untested version of gVisor.
	Barrier bool

	// Sim, if set, replaces time and randomness. It is for simulations only:
	// sequence numbers, ports and secrets become predictable.
	Sim *Sim `json:"-"`
}

// The values of Config.TCP.
const (
	TCPRingtail = "ringtail"
	TCPGVisor   = "gvisor"
)

// Interface is a device with its addresses.
type Interface struct {
	// Name of the interface, and the zone of link-local addresses on it. Empty: the device's driver
	// and target, as in tap:rt0. Calls also take the target alone as a zone: fe80::1%rt0.
	Name   string
	Device hal.Device `json:"-"`
	// Addrs are the addresses of the interface, each with the prefix length of
	// its link.
	Addrs []netip.Prefix
	// DHCP requests an IPv4 address, in addition to Addrs, and routes, DNS
	// servers and the MTU. The client identifier is derived from Config.Name, the
	// names of the interfaces and the MACs of their devices: hosts that share a
	// MAC must have different names. If Config.Name is set and is a valid host name,
	// servers get it as the host name. Closing the host releases the address.
	DHCP bool
	// SLAAC configures the interface from router advertisements: an address under
	// every prefix that is advertised for that (RFC 4862), up to 10 of them, routes
	// and DNS servers.
	// The addresses are stable for a host and device, differ from the kernel's, and
	// do not contain the MAC (RFC 7217). But they are derived without a secret, so a
	// guessed MAC can be verified. Here too, hosts that share a MAC must have
	// different names.
	SLAAC bool
	// MTU lowers the device's MTU. Zero: the device's own. A DHCP server can lower
	// it further.
	MTU int
	// Neighbors are neighbours with a known link address. The host does not resolve
	// these addresses, and packets from the link do not change them.
	Neighbors []Neighbor
}

// Neighbor is an address on an interface's link, with its link address.
type Neighbor struct {
	Addr netip.Addr
	MAC  hal.MAC
}

// Route is a route to a prefix.
type Route struct {
	To netip.Prefix
	// Via is the next router, on the link of one of the interfaces. Invalid
	// (the zero Addr): To is on the link itself.
	Via netip.Addr
	// Interface is the name of the interface. If it is set, Via is on the link of that
	// interface, whatever its prefixes are. Empty: the interface whose prefix contains
	// Via. If there is none: the first interface if Via is link-local, and otherwise
	// one that has a /32 or /128 address of Via's family. If Via is invalid: the first
	// interface.
	Interface string
}

// Limits bound the resources that other hosts can make a host use. Zero fields have defaults. They count for all
// cores together. Each core has an equal share of Backlog, if possible of at least 128 KiB, and its own neighbours.
type Limits struct {
	// Conns is the maximum number of TCP connections. At the limit no peer can open
	// another. Connections that TimeWait bounds do not count. Zero: 65536.
	Conns int
	// TimeWait is the maximum number of closed connections that only wait for late
	// segments (TIME-WAIT) or for the peer's FIN (FIN-WAIT-2), for a minute each. Above
	// it, the oldest of the same core is removed. Zero: 32768.
	TimeWait int
	// ConnsPerPeer is the maximum number of accepted connections from one address. A
	// connection counts until the program has closed it and the peer has acknowledged its
	// last byte. The addresses of an IPv6 /64 count as one. Zero: 4096.
	//
	// Conns and ConnsPerPeer also bound intercepted UDP conversations, apart from TCP. At
	// a limit the one that has been idle for longest ends.
	ConnsPerPeer int
	// Memory is how many bytes all TCP connections together may hold: received and
	// not read, also before they are accepted, or written and not acknowledged. Above
	// it, the connections of the peers that hold most get buffers of 32 KiB each, until
	// they hold less. Zero: 1 GiB.
	Memory int
	// MemoryPerPeer is the same for the connections with one address, or one IPv6
	// /64, whichever side opened them. Zero: 256 MiB.
	MemoryPerPeer int
	// Backlog limits the bytes that wait while the device is full. The host's own packets
	// with data may exceed it by a quarter. Forwarded packets wait in a second queue, and are
	// dropped when both queues together reach the limit. Zero: 8 MiB.
	Backlog int
	// Neighbors is how many neighbours the host keeps as long as they are reachable.
	// Of any others it keeps the last 512 of each interface and family, and resolves
	// the rest again when needed. Zero: 8192.
	Neighbors int
}

// Buffers for paths with a long round trip.
//
// A stream can have one window in flight per round trip. The window is half of a buffer: with gVisor's largest, 4 MiB,
// that gives 168 Mbit/s at 100 ms. gVisor lets a receive buffer grow as the program reads, and a send buffer with the
// congestion window, so they only need a larger bound.

const (
	// A buffer may grow to 1/bufferShare of Limits.MemoryPerPeer or 1/memoryShare of Limits.Memory, whichever is less.
	bufferShare, memoryShare = 32, 128
	// maxBuffer is the upper bound of both, in bytes.
	maxBuffer = 64 << 20
)

// largestBuffer returns to how many bytes a buffer may grow if the program has not set its size. Limits below the default
// ones do not make it smaller than gVisor's own bound: buffers shrink when connections reach their limits.
func (l Limits) largestBuffer() int {
	n := min(l.MemoryPerPeer/bufferShare, l.Memory/memoryShare, maxBuffer)
	// A window has at most 65,535 units of the window scale. A buffer of 65,536 units would need the next scale.
	return max(n-n>>16, tcp.MaxBufferSize)
}
