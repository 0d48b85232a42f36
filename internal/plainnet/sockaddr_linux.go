package plainnet

import (
	"encoding/binary"
	"net"
	"net/netip"
	"syscall"

	"golang.org/x/sys/unix"
)

// addrPortOfSockaddr converts an address of IPv4 or IPv6, without its zone. For any other address it
// returns the zero value.
func addrPortOfSockaddr(sa syscall.Sockaddr) netip.AddrPort {
	switch sa := sa.(type) {
	case *syscall.SockaddrInet4:
		return netip.AddrPortFrom(netip.AddrFrom4(sa.Addr), uint16(sa.Port))
	case *syscall.SockaddrInet6:
		return netip.AddrPortFrom(netip.AddrFrom16(sa.Addr).Unmap(), uint16(sa.Port))
	}
	return netip.AddrPort{}
}

// inFamily returns an address in the family of s. As on Linux, a socket of IPv6 has IPv4-mapped addresses.
func (s *socket) inFamily(a net.Addr) net.Addr {
	if s.family == unix.AF_INET {
		return a
	}
	switch a := a.(type) {
	case *net.TCPAddr:
		if len(a.IP) == net.IPv4len {
			return &net.TCPAddr{IP: a.IP.To16(), Port: a.Port}
		}
	case *net.UDPAddr:
		if len(a.IP) == net.IPv4len {
			return &net.UDPAddr{IP: a.IP.To16(), Port: a.Port}
		}
	}
	return a
}

// moveToFamily applies inFamily to a connection that the listener s has just accepted from the kernel, where
// IPv4 has a listener of its own. Package net returns the connection's addresses themselves, and not copies.
func (s *socket) moveToFamily(c net.Conn) {
	for _, a := range [...]net.Addr{c.LocalAddr(), c.RemoteAddr()} {
		*a.(*net.TCPAddr) = *s.inFamily(a).(*net.TCPAddr)
	}
}

// parseSockaddr decodes a struct sockaddr_in or sockaddr_in6.
func (s *socket) parseSockaddr(raw []byte) (netip.AddrPort, error) {
	if len(raw) < unix.SizeofSockaddrInet4 {
		return netip.AddrPort{}, unix.EINVAL
	}
	family, port := binary.NativeEndian.Uint16(raw), binary.BigEndian.Uint16(raw[2:])
	switch {
	case family == unix.AF_INET:
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte(raw[4:])), port), nil
	case family != unix.AF_INET6:
		return netip.AddrPort{}, unix.EAFNOSUPPORT
	case len(raw) < unix.SizeofSockaddrInet6:
		return netip.AddrPort{}, unix.EINVAL
	}
	zone := s.h.zoneName(binary.NativeEndian.Uint32(raw[24:]))
	return netip.AddrPortFrom(netip.AddrFrom16([16]byte(raw[8:])).Unmap().WithZone(zone), port), nil
}

// putSockaddr encodes an address in the family of s, and copies as much of it as fits to out. It
// returns the full size. The zero address stands for the wildcard.
func (s *socket) putSockaddr(out []byte, a netip.AddrPort) (size uint32) {
	var raw [unix.SizeofSockaddrInet6]byte
	binary.NativeEndian.PutUint16(raw[:], uint16(s.family))
	binary.BigEndian.PutUint16(raw[2:], a.Port())
	var ip [16]byte
	if !a.Addr().IsUnspecified() {
		ip = a.Addr().As16()
	}
	if s.family == unix.AF_INET {
		size = unix.SizeofSockaddrInet4
		copy(raw[4:], ip[12:])
	} else {
		size = unix.SizeofSockaddrInet6
		copy(raw[8:], ip[:])
		binary.NativeEndian.PutUint32(raw[24:], s.h.zoneIndex(a.Addr().Zone()))
	}
	copy(out, raw[:size])
	return size
}
