package kernel

import (
	"encoding/binary"
	"net/netip"
	"strings"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"golang.org/x/sys/unix"
)

// A sockaddr is a struct sockaddr_in or sockaddr_in6, as system calls take and return it.
type sockaddr struct {
	raw [unix.SizeofSockaddrInet6]byte
	len uint32
}

// encode stores ap in a, in the form for sockets of a family. For IPv6 sockets an IPv4 address
// is mapped (RFC 4291, section 2.5.5.2). For IPv4 sockets any other address becomes the
// wildcard: see [socket.supports].
func (a *sockaddr) encode(family uint16, ap netip.AddrPort, scope uint32) {
	a.raw = [len(a.raw)]byte{}
	binary.NativeEndian.PutUint16(a.raw[0:], family)
	binary.BigEndian.PutUint16(a.raw[2:], ap.Port())
	if family == unix.AF_INET {
		if ip := ap.Addr().Unmap(); ip.Is4() {
			*(*[4]byte)(a.raw[4:]) = ip.As4()
		}
		a.len = unix.SizeofSockaddrInet4
		return
	}
	*(*[16]byte)(a.raw[8:]) = ap.Addr().As16()
	binary.NativeEndian.PutUint32(a.raw[24:], scope)
	a.len = unix.SizeofSockaddrInet6
}

// decode returns the address, and the index of its interface, or 0 if it has none.
func (a *sockaddr) decode() (ap netip.AddrPort, scope uint32) {
	port := binary.BigEndian.Uint16(a.raw[2:])
	switch family := binary.NativeEndian.Uint16(a.raw[0:]); {
	case a.len >= unix.SizeofSockaddrInet4 && family == unix.AF_INET:
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte(a.raw[4:])), port), 0
	case a.len >= unix.SizeofSockaddrInet6 && family == unix.AF_INET6:
		ip := netip.AddrFrom16([16]byte(a.raw[8:])).Unmap()
		return netip.AddrPortFrom(ip, port), binary.NativeEndian.Uint32(a.raw[24:])
	}
	return netip.AddrPort{}, 0
}

// addrPort returns the address with the name of its interface as the zone, as package net
// does.
func (a *sockaddr) addrPort(fd int) netip.AddrPort {
	ap, scope := a.decode()
	if scope == 0 {
		return ap
	}
	return netip.AddrPortFrom(ap.Addr().WithZone(interfaceName(fd, scope)), ap.Port())
}

// interfaceName and interfaceIndex use the network namespace of a socket, which may differ
// from that of this thread.
func interfaceName(fd int, index uint32) string {
	req, err := unix.NewIfreq("")
	if err == nil {
		req.SetUint32(index)
		err = unix.IoctlIfreq(fd, unix.SIOCGIFNAME, req)
	}
	if err != nil {
		return "" // the interface was removed
	}
	return req.Name()
}

func interfaceIndex(fd int, name string) (uint32, error) {
	req, err := unix.NewIfreq(name)
	if err == nil {
		err = unix.IoctlIfreq(fd, unix.SIOCGIFINDEX, req)
	}
	if _, rest, hasDriver := strings.Cut(name, ":"); err != nil && hasDriver {
		return interfaceIndex(fd, rest) // a host on the kernel's addresses has zones such as packet:eth0
	}
	if err != nil {
		return 0, syscall.ENODEV
	}
	return req.Uint32(), nil
}

// encode stores an address in the workspace's message. It fails with ENODEV if the zone of a
// link-local address is no interface.
func (s *socket) encode(ap netip.AddrPort) error {
	scope, err := uint32(0), error(nil)
	if ip := ap.Addr(); ip.Zone() != "" && (ip.IsLinkLocalUnicast() || ip.IsLinkLocalMulticast()) {
		scope, err = interfaceIndex(s.fd, ip.Zone())
	}
	s.work.msg.addr.encode(s.family, ap, scope)
	return err
}

// supports reports whether the socket can be bound to an address, or send to it. On a machine
// without IPv6, sockets of api.TCP and api.UDP also support the IPv6 wildcard.
func (s *socket) supports(ip netip.Addr) bool {
	both := s.network == api.TCP || s.network == api.UDP
	if s.family == unix.AF_INET {
		return ip.Unmap().Is4() || both && ip.IsUnspecified()
	}
	return both || !ip.Unmap().Is4()
}

// names fills in the addresses of the socket. Without a peer op.Peer is zero.
func (s *socket) names(op *api.Op) {
	a := &s.work.msg.addr
	if getsockname(s.fd, a) == nil {
		op.Local = a.addrPort(s.fd)
	}
	if getpeername(s.fd, a) == nil {
		op.Peer = a.addrPort(s.fd)
	}
}
