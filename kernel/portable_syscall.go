//go:build !js

package kernel

import (
	"net/netip"
	"syscall"
)

// A rawSocket makes system calls for which package net has no methods. Package syscall has
// them under the same names on all systems.
type rawSocket struct{ syscall.RawConn }

func (r rawSocket) control(f func(fd uintptr) error) error {
	var err error
	if failed := r.Control(func(fd uintptr) { err = f(fd) }); failed != nil {
		return failed
	}
	return err
}

// connect sets the peer of a datagram socket, and returns the socket's own address.
func (r rawSocket) connect(peer syscall.Sockaddr) (local syscall.Sockaddr, err error) {
	err = r.control(func(fd uintptr) error {
		h := toHandle(syscall.Stdin, fd)
		if err := syscall.Connect(h, peer); err != nil {
			return err
		}
		local, err = syscall.Getsockname(h)
		return err
	})
	return local, err
}

// A sockopt is an option whose value is a number.
type sockopt struct{ level, name int }

func (r rawSocket) set(o sockopt, value int) error {
	return r.control(func(fd uintptr) error {
		return syscall.SetsockoptInt(toHandle(syscall.Stdin, fd), o.level, o.name, value)
	})
}

func (r rawSocket) get(o sockopt) (value int, err error) {
	err = r.control(func(fd uintptr) error {
		value, err = syscall.GetsockoptInt(toHandle(syscall.Stdin, fd), o.level, o.name)
		return err
	})
	return value, err
}

// membership joins a multicast group, or leaves it.
func (r rawSocket) membership(join bool, group netip.Addr, zone uint32) error {
	return r.control(func(fd uintptr) error {
		h := toHandle(syscall.Stdin, fd)
		if group.Is4() {
			name := syscall.IP_DROP_MEMBERSHIP
			if join {
				name = syscall.IP_ADD_MEMBERSHIP
			}
			err := syscall.SetsockoptIPMreq(h, syscall.IPPROTO_IP, name, &syscall.IPMreq{Multiaddr: group.As4()})
			if err != syscall.EINVAL {
				return err
			}
			// On macOS, an IPv6 socket refuses IPv4's options, and takes the mapped address instead.
		}
		name := syscall.IPV6_LEAVE_GROUP
		if join {
			name = syscall.IPV6_JOIN_GROUP
		}
		return syscall.SetsockoptIPv6Mreq(h, syscall.IPPROTO_IPV6, name, &syscall.IPv6Mreq{Multiaddr: group.As16(), Interface: zone})
	})
}

// toHandle converts a descriptor to the type that package syscall uses: int, or Handle on
// Windows. The first argument only provides that type; syscall.Stdin has it on every system.
func toHandle[H ~int | ~uintptr](_ H, fd uintptr) H { return H(fd) }
