package gate

import (
	"errors"
	"fmt"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// A resetter sends resets through the kernel, so that the host needs no route for a client that it refuses.
// Its raw sockets receive nothing.
type resetter struct {
	index      int // of the interface
	raw4, raw6 int // raw6 is -1 if the kernel has no IPv6
}

func openResetter(index int) (*resetter, error) {
	const kind = unix.SOCK_RAW | unix.SOCK_CLOEXEC | unix.SOCK_NONBLOCK
	raw4, err := unix.Socket(unix.AF_INET, kind, unix.IPPROTO_RAW)
	if err != nil {
		return nil, fmt.Errorf("raw IPv4 socket: %w", err)
	}
	raw6, err := unix.Socket(unix.AF_INET6, kind, unix.IPPROTO_RAW)
	if err != nil && !errors.Is(err, unix.EAFNOSUPPORT) {
		unix.Close(raw4)
		return nil, fmt.Errorf("raw IPv6 socket: %w", err)
	}
	return &resetter{index: index, raw4: raw4, raw6: raw6}, nil
}

func (r *resetter) close() {
	unix.Close(r.raw4)
	if r.raw6 >= 0 {
		unix.Close(r.raw6)
	}
}

// reset sends a reset. If the kernel does not send it, as when its firewall objects, the peer is in
// the same position as after a loss.
func (r *resetter) reset(c sharedaddr.Conn, seq, ack uint32) {
	packet := segment{conn: c, seq: seq, ack: ack, flags: flagRST | flagACK}.marshal()
	local, peer := c.Local.Addr(), c.Peer.Addr()
	// The kernel routes by these addresses, and not by those of the packet.
	if local.Is4() {
		from := unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: local.As4()})
		_ = unix.Sendmsg(r.raw4, packet, from, &unix.SockaddrInet4{Addr: peer.As4()}, 0)
		return
	}
	from := unix.Inet6Pktinfo{Addr: local.As16()}
	if local.IsLinkLocalUnicast() || peer.IsLinkLocalUnicast() {
		from.Ifindex = uint32(r.index)
	}
	_ = unix.Sendmsg(r.raw6, packet, unix.PktInfo6(&from), &unix.SockaddrInet6{Addr: peer.As16()}, 0)
}
