package netwatch

import (
	"net/netip"
	"os"

	"golang.org/x/sys/unix"
)

// An ipv6MTU reads the sysctl net.ipv6.conf.IF.mtu, which applies to each IPv6 route that has no MTU
// of its own. Router advertisements and network managers lower it below the MTU of the link.
//
// It asks a socket for the MTU of its route to the link's all-nodes group, and sends nothing. Netlink
// has the value too, but that request waits for the kernel's configuration lock, and so would all new
// clients. The file in /proc/sys may be hidden, and vanishes when the interface is renamed.
//
// An ipv6MTU is safe for concurrent use, except for close.
type ipv6MTU struct {
	index int
	fd    int   // a raw socket, because a UDP socket would occupy a port
	err   error // why there is no socket
}

// openIPv6MTU opens the socket in the namespace of the calling thread. The method read reports a
// failure, which only matters on an interface with IPv6.
func openIPv6MTU(index int) ipv6MTU {
	fd, err := unix.Socket(unix.AF_INET6, unix.SOCK_RAW|unix.SOCK_CLOEXEC, unix.IPPROTO_RAW)
	return ipv6MTU{index, fd, os.NewSyscallError("socket", err)}
}

func (m ipv6MTU) close() {
	if m.err == nil {
		unix.Close(m.fd)
	}
}

// read returns the current MTU in bytes, or zero and an error.
func (m ipv6MTU) read() (int, error) {
	if m.err != nil {
		return 0, m.err
	}
	// The socket connects each time, because its route is gone once the link has been down.
	allNodes := unix.SockaddrInet6{Addr: netip.IPv6LinkLocalAllNodes().As16(), ZoneId: uint32(m.index)}
	if err := unix.Connect(m.fd, &allNodes); err != nil {
		return 0, os.NewSyscallError("connect", err)
	}
	mtu, err := unix.GetsockoptInt(m.fd, unix.IPPROTO_IPV6, unix.IPV6_MTU)
	return mtu, os.NewSyscallError("getsockopt", err)
}
