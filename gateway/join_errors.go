package gateway

import (
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"slices"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/base/winsock"
	"github.com/ringtail-net/ringtail/internal/contract/optiontable"
)

// This file judges a failed write of a datagram by the kind of its error. An unknown error only loses
// that datagram: refusing it would end QUIC when a proxy protocol says "too large". Nor does a run
// of errors end a relay, since an outage would then change the client's public port.

// isDead reports whether an error means that the socket will never send again.
func isDead(err error) bool {
	return isAny(err, net.ErrClosed, io.ErrClosedPipe, syscall.EPIPE, syscall.ENODEV, syscall.ENXIO)
}

// isUnroutable reports whether the error of a write would also be that of a dial. Package net
// returns an AddrError for an IPv6 address on a machine without IPv6.
func isUnroutable(err error) bool {
	_, hasWrongFamily := errors.AsType[*net.AddrError](err)
	return hasWrongFamily ||
		isAny(err, syscall.ENETUNREACH, syscall.EHOSTUNREACH, syscall.EADDRNOTAVAIL, syscall.EAFNOSUPPORT, os.ErrPermission)
}

func isAny(err error, kinds ...error) bool {
	if errno, ok := errors.AsType[syscall.Errno](err); ok {
		err = errors.Join(err, winsock.Errno(errno))
	}
	return slices.ContainsFunc(kinds, func(kind error) bool { return errors.Is(err, kind) })
}

// A refuser tells a client that its datagram to an address was refused. head is the beginning of
// that datagram. The client gets "port unreachable" even for a missing route, because Linux hides
// "network unreachable" from most sockets.
type refuser func(head []byte, to netip.AddrPort)

func refuseNothing([]byte, netip.AddrPort) {}

// refuserOf returns the refuser of a client. Only an intercepted socket can send an ICMP error.
func refuserOf(client net.PacketConn) refuser {
	c, ok := client.(*api.PacketConn)
	if !ok {
		return refuseNothing
	}
	return func(head []byte, to netip.AddrPort) {
		r := optiontable.Refusal{To: netip.AddrPortFrom(to.Addr().Unmap(), to.Port())}
		copy(r.Head[:], head)
		c.SetOption(r) // fails only if c is closed, or is not intercepted
	}
}
