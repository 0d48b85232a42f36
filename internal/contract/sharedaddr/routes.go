package sharedaddr

import (
	"errors"
	"net/netip"
	"unique"
)

// A Client is a peer of one of the host's ports. Its addresses have no zones, and IPv4 addresses are
// not mapped to IPv6. The peer's port is no part of it, so that a peer's connections share one route.
//
// The port has the address that the peer uses. Only for a datagram whose source address the kernel
// would choose does it have the unspecified address of the peer's family.
type Client struct {
	Port Port
	Peer netip.Addr
}

// A Way says what the kernel's routing does with a client.
type Way uint8

const (
	// Refused means that the kernel would drop the client's packets, as rp_filter does with a forged
	// source address, or that it could not respond, as with a route of the type prohibit.
	Refused Way = iota
	// ByHost means that the route back leaves through the device's interface, and that the host can use it.
	ByHost
	// ByKernel means that only the kernel can respond, for example through another interface.
	ByKernel
)

// A Path is the kernel's answer about a client.
type Path struct {
	Way    Way
	Via    netip.Addr // with ByHost: the gateway, or the zero Addr if the client is on the link
	Src    netip.Addr // with ByHost: the kernel's choice, if the port's address is unspecified
	MTU    int        // with ByHost: in bytes, or zero for the MTU of the link; for TCP it includes advmss
	Reason string     // with Refused and ByKernel: a clause for the log, such as "the route back leaves by eth1"

	// Stale is true if the answer is old, or if the kernel's configuration has changed since. Such a
	// path is still good enough for a connection that exists.
	Stale bool
}

// ErrBusy means that the kernel has been asked about too many clients in a short time.
var ErrBusy = errors.New("too many questions about routes")

// Routes asks the kernel about clients, and keeps a bounded number of answers. Its methods are safe
// for concurrent use.
type Routes interface {
	// Known returns the last answer about a client. It neither waits for the kernel nor allocates.
	Known(Client) (_ Path, ok bool)

	// Use is Known for a client to which packets are being sent. If there is no answer, or if the answer
	// is stale or soon will be, Use also has the kernel asked in the background.
	//
	// The goroutine of each datagram calls Use, so the answer is a handle, which needs less stack than
	// a Path. isStale replaces its field Stale.
	Use(Client) (_ unique.Handle[Path], isStale, ok bool)

	// Find returns a path that is not stale. It asks the kernel if it has to, which may block, so a
	// core must not call it. The error is ErrBusy, or an error of netlink.
	Find(Client) (Path, error)
}
