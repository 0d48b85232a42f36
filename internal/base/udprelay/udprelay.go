// Package udprelay sizes the buffers of the UDP sockets that relay other programs' datagrams.
//
// A NAT in the kernel passes a burst straight to the receiver's buffer. A relay's socket has to hold
// it first, so the default of 208 KiB would drop datagrams for which the receiver has room.
package udprelay

import (
	"context"
	"net"
)

// Buffer is how many bytes a relay's socket asks for. Linux grants at most net.core.rmem_max. A
// larger buffer would add latency, because a download fills it when the relay is short of CPU time.
const Buffer = 1 << 20

// Enlarge sets the read buffer of a UDP socket to Buffer, and ignores other sockets. It would undo
// a larger setting, so don't pass it a socket that a user's code has opened.
func Enlarge(socket interface{ LocalAddr() net.Addr }) {
	_, isUDP := socket.LocalAddr().(*net.UDPAddr)
	if s, ok := socket.(interface{ SetReadBuffer(int) error }); ok && isUDP {
		_ = s.SetReadBuffer(Buffer) // the relay works with the default too
	}
}

// A DialFunc is like [net.Dialer.DialContext].
type DialFunc = func(ctx context.Context, network, address string) (net.Conn, error)

// Dial returns a function that calls dial, and then Enlarge.
func Dial(dial DialFunc) DialFunc {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		c, err := dial(ctx, network, address)
		if err == nil {
			Enlarge(c)
		}
		return c, err
	}
}
