package gate

import (
	"encoding/binary"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// An ownership says whether a socket of the kernel has a connection.
type ownership uint8

const (
	unknown ownership = iota // the kernel does not answer, as without the module tcp_diag
	owned                    // a connection, a handshake or TIME-WAIT has these addresses
	unowned                  // a segment would reach a listener
)

// owners looks up connections in the kernel, by sock_diag(7). It is not safe for concurrent use.
type owners struct {
	fd        int
	index     int  // of the interface
	hasWarned bool // the log has said that the kernel does not answer
}

func openOwners(index int) (*owners, error) {
	fd, err := unix.Socket(unix.AF_NETLINK, unix.SOCK_RAW|unix.SOCK_CLOEXEC|unix.SOCK_NONBLOCK, unix.NETLINK_SOCK_DIAG)
	if err != nil {
		return nil, fmt.Errorf("sock_diag: %w", err)
	}
	return &owners{fd: fd, index: index}, nil
}

func (o *owners) close() { unix.Close(o.fd) }

// find looks up a connection. Its port must have a listener, which the kernel reports if it has nothing else.
// The kernel has answered when the write returns.
func (o *owners) find(c sharedaddr.Conn) ownership {
	var buffer [512]byte
	if _, err := unix.Write(o.fd, o.appendRequest(buffer[:0], c)); err != nil {
		return unknown
	}
	const stateAt = unix.SizeofNlMsghdr + 1 // in struct inet_diag_msg
	n, err := unix.Read(o.fd, buffer[:])
	switch {
	case err != nil || n <= stateAt || binary.NativeEndian.Uint16(buffer[4:]) != unix.SOCK_DIAG_BY_FAMILY:
		return unknown
	case buffer[stateAt] == unix.BPF_TCP_LISTEN:
		return unowned
	}
	return owned
}

// appendRequest appends a struct nlmsghdr and a struct inet_diag_req_v2.
func (o *owners) appendRequest(b []byte, c sharedaddr.Conn) []byte {
	const requestLen, allStates, noCookie = unix.SizeofNlMsghdr + 56, 1<<32 - 1, 1<<64 - 1
	native := binary.NativeEndian
	b = native.AppendUint32(b, requestLen)
	b = native.AppendUint16(b, unix.SOCK_DIAG_BY_FAMILY)
	b = native.AppendUint16(b, unix.NLM_F_REQUEST)
	b = native.AppendUint64(b, 0) // the sequence number and the port ID

	family := byte(unix.AF_INET)
	if c.Local.Addr().Is6() {
		family = unix.AF_INET6
	}
	b = append(b, family, unix.IPPROTO_TCP, 0, 0)
	b = native.AppendUint32(b, allStates)
	b = big.AppendUint16(b, c.Local.Port())
	b = big.AppendUint16(b, c.Peer.Port())
	var local, peer [16]byte
	copy(local[:], c.Local.Addr().AsSlice())
	copy(peer[:], c.Peer.Addr().AsSlice())
	b = append(b, local[:]...)
	b = append(b, peer[:]...)
	b = native.AppendUint32(b, uint32(o.index))
	return native.AppendUint64(b, noCookie)
}
