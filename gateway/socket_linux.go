package gateway

import (
	"net"
	"syscall"

	"golang.org/x/sys/unix"
)

// control calls f with the descriptor of a socket, unless the socket is closed.
func control(c syscall.Conn, f func(fd int)) {
	if raw, err := c.SyscallConn(); err == nil {
		raw.Control(func(fd uintptr) { f(int(fd)) })
	}
}

// socketHasUnacked is hasUnacked for a socket of the machine.
func socketHasUnacked(c syscall.Conn) (has bool) {
	control(c, func(fd int) {
		info, err := unix.GetsockoptTCPInfo(fd, unix.IPPROTO_TCP, unix.TCP_INFO)
		has = err == nil && info.State != unix.BPF_TCP_CLOSE && (info.Unacked > 0 || info.Notsent_bytes > 0)
	})
	return has
}

// shortenFinWait makes a socket of the machine leave FIN-WAIT-2 a second after its close, instead of a minute.
func shortenFinWait(c net.Conn) {
	if c, ok := c.(syscall.Conn); ok {
		control(c, func(fd int) { unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_LINGER2, 1) })
	}
}
