// Package direct lets the APIs execute a call on a socket without an op. It joins package api to package stack, whose
// exported names stay free of it:
//
//	if s, ok := socket.(direct.Stream); ok && s.Write(p, direct.Now) {
//		return len(p), nil
//	}
//	…submit an op…
//
// Note: each method may do nothing, for any reason, and reports no error. The op that the caller submits then has the
// result.
package direct

import (
	"context"
	"net/netip"

	"github.com/ringtail-net/ringtail/internal/leader"
)

// A Stream is an api.Socket of a [Transport]. It executes calls within the caller's goroutine. All methods are safe for
// concurrent use. They may complete ops, so the caller holds no lock that an op's Done takes.
type Stream interface {
	// Write accepts all of p, or does nothing and returns false.
	Write(p []byte, when When) bool
	// Read moves received bytes to p, and returns their number. If there are none, it is like Transport.Receive first.
	Read(p []byte) int
	// Pop gives the next bytes to r, now or when they arrive. Otherwise it does nothing and returns false.
	Pop(r Reader, when When) bool
	// Core returns the index of the stream's core among Parts.Cores.
	Core() int
}

// A PacketSocket is an api.Socket of a [Transport] that may send a datagram within the caller's goroutine. It is used like a
// [Stream].
type PacketSocket interface {
	// WriteTo sends p as one datagram, or does nothing and returns false. to is the zero value for a connected socket.
	WriteTo(p []byte, to netip.AddrPort, when When) bool
}

// A Reader is a read that waits for bytes. It gets Alloc and then Filled, or else Op, all under the transport's lock.
type Reader interface {
	// Alloc returns memory, at least a byte, for the about n bytes that have arrived.
	Alloc(n int) []byte
	// Filled reports that n > 0 bytes are in that memory.
	Filled(n int)
	// Op returns the *api.Op that replaces the reader, or nil. The transport calls it if the result is an error or the end of
	// the stream, and before it cancels an op or queues another read of the same stream.
	Op() any
}

// When is when written bytes are sent. A pop that finds no bytes makes the transport receive only with Now.
type When uint8

const (
	// Now is before the call returns.
	Now When = iota
	// Soon is with those of the calls that probably follow: see api.Poster.
	Soon
	// Later is when the caller calls the transport's RunPosted.
	Later
)

// A Transport has sockets that are streams.
type Transport interface {
	// Receive runs a turn for a caller that would wait otherwise, if that is likely to bring something. If the devices are
	// polled without a pause, it polls them for some microseconds.
	Receive()
}

// Parts are what the APIs use of a host beyond the interfaces of package api.
type Parts struct {
	Transport Transport
	// Leaders are the goroutines that wait for the host, so that the host and the APIs on it elect one leader.
	Leaders *leader.Group
	// Cores has an api.Transport for each core. Each makes its sockets on its core, and takes the ops of all sockets that are
	// there. It is not closed, and has no Cores itself.
	Cores []any
}

// Of returns the Parts of an api.Transport. They are zero unless it is a host or a core. So a type that wraps a host sees
// every call. Package stack sets this variable when it is initialised.
var Of = func(transport any) Parts { return Parts{} }

// LookupIP returns the addresses of a name as a dial of an *api.Net finds them, without the files of the machine. network
// is "tcp", "tcp4" or "tcp6". Package api sets this variable when it is initialised.
var LookupIP func(ctx context.Context, net any, network, name string) ([]netip.Addr, error)
