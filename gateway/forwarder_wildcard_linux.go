package gateway

import (
	"encoding/binary"
	"net"
	"net/netip"

	"golang.org/x/sys/unix"
)

// A wildcardConn is a UDP socket of the machine that listens on all addresses. It implements
// addressedConn with IP_PKTINFO and IPV6_PKTINFO (RFC 3542, section 6). Only one goroutine may read.
type wildcardConn struct {
	*net.UDPConn
	oob []byte // receives the control messages
}

// withLocalAddrs returns an addressedConn for a UDP socket of the machine that listens on all
// addresses. It returns any other connection unchanged.
func withLocalAddrs(pc net.PacketConn) net.PacketConn {
	c, ok := pc.(*net.UDPConn)
	if !ok || !c.LocalAddr().(*net.UDPAddr).IP.IsUnspecified() {
		return pc
	}
	control(c, func(fd int) {
		unix.SetsockoptInt(fd, unix.IPPROTO_IP, unix.IP_PKTINFO, 1)         // an IPv6 socket receives IPv4 too
		unix.SetsockoptInt(fd, unix.IPPROTO_IPV6, unix.IPV6_RECVPKTINFO, 1) // fails on an IPv4 socket
	})
	return &wildcardConn{c, make([]byte, 256)}
}

// ReadFromTo reads a datagram. to is the source address for a reply, or invalid if the kernel should
// choose that address.
func (c *wildcardConn) ReadFromTo(b []byte) (n int, from netip.AddrPort, to netip.Addr, err error) {
	n, oobLen, _, from, err := c.ReadMsgUDPAddrPort(b, c.oob)
	if err != nil {
		return 0, from, to, err
	}
	messages, _ := unix.ParseSocketControlMessage(c.oob[:oobLen])
	for _, m := range messages {
		switch {
		case m.Header.Level == unix.IPPROTO_IP && m.Header.Type == unix.IP_PKTINFO:
			var info unix.Inet4Pktinfo
			binary.Decode(m.Data, binary.NativeEndian, &info)
			return n, from, netip.AddrFrom4(info.Spec_dst), nil // a unicast address, also for a broadcast
		case m.Header.Level == unix.IPPROTO_IPV6 && m.Header.Type == unix.IPV6_PKTINFO:
			var info unix.Inet6Pktinfo
			binary.Decode(m.Data, binary.NativeEndian, &info)
			to = netip.AddrFrom16(info.Addr)
		}
	}
	// A link-local source needs an interface, which only the zone of a link-local client supplies.
	lacksZone := to.IsLinkLocalUnicast() && from.Addr().Zone() == ""
	if to.IsMulticast() || lacksZone {
		to = netip.Addr{}
	}
	return n, from, to, nil
}

// WriteToFrom sends a datagram from an address that ReadFromTo has returned.
func (c *wildcardConn) WriteToFrom(b []byte, to netip.AddrPort, from netip.Addr) (int, error) {
	var oob []byte
	switch {
	case from.Is4():
		oob = unix.PktInfo4(&unix.Inet4Pktinfo{Spec_dst: from.As4()})
	case from.Is6():
		oob = unix.PktInfo6(&unix.Inet6Pktinfo{Addr: from.As16()})
	}
	n, _, err := c.WriteMsgUDPAddrPort(b, oob, to)
	return n, err
}
