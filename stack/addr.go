package stack

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
)

// addrPort converts the address of a socket or a peer. A link-local address gets its
// interface as its zone (RFC 4007, section 6), as in package net: without a zone an answer
// could leave on another link.
func (h *Host) addrPort(a tcpip.FullAddress) netip.AddrPort {
	ip := gv.IP(a.Addr)
	if ip.Is6() && ip.IsLinkLocalUnicast() {
		if i := h.interfaceOf(a.NIC); i != nil {
			ip = i.zoned(ip)
		} else if a.NIC == 0 && len(h.interfaces) == 1 {
			ip = h.interfaces[0].zoned(ip)
		}
	}
	return netip.AddrPortFrom(ip, a.Port)
}

// fullAddress converts an address to bind to or to send to. On a socket of both
// families, the empty address is gVisor's wildcard for both, and the IPv4-mapped
// form of 0.0.0.0 is its wildcard for IPv4.
func (h *Host) fullAddress(n api.Network, ap netip.AddrPort) tcpip.FullAddress {
	to := tcpip.FullAddress{Port: ap.Port(), Addr: gv.Address(ap.Addr())}
	switch ip := ap.Addr(); {
	case ip.Is4() && ip.IsUnspecified() && (n == api.TCP || n == api.UDP):
		to.Addr = header.IPv4MappedIPv6Subnet.ID()
	case ip.IsUnspecified():
		to.Addr = tcpip.Address{}
	case ip.Zone() != "":
		if i := h.interfaceOfZone(ip.Zone()); i != nil {
			to.NIC = i.id
		}
	case ip.Is6() && (ip.IsLinkLocalUnicast() || ip.IsLinkLocalMulticast()) && len(h.interfaces) == 1:
		to.NIC = h.interfaces[0].id
	}
	return to
}

// owner returns the interface that has an address, or 0. It also returns 0 for a link-local
// address that gVisor has generated. gVisor may return the loopback interface instead,
// from which only the host itself can be reached: while the host talks to an address of its
// own, gVisor adds that address there
// (docs/upstream.md, "Own addresses move to the loopback interface").
func (h *Host) owner(a netip.Addr) tcpip.NICID {
	if h.st.CheckLocalAddress(0, gv.Protocol(a), gv.Address(a)) == 0 {
		return 0 // the host does not have it; if a bind names an interface, gVisor accepts any IPv4 address
	}
	for _, i := range h.interfaces {
		for _, p := range i.prefixes() {
			if p.Addr() == a.Unmap() {
				return i.id
			}
		}
	}
	return 0
}

// destination returns the destination for an address. The unspecified address means
// this host, as on Linux: the address that the socket is bound to, or loopback's.
func (s *socket) destination(to netip.AddrPort) netip.AddrPort {
	ip, port := to.Addr().Unmap(), to.Port()
	if !ip.IsUnspecified() {
		return to
	}
	if a, err := s.ep.GetLocalAddress(); err == nil {
		if own := gv.IP(a.Addr); own.IsValid() && !own.IsUnspecified() && own.Is4() == ip.Is4() {
			return netip.AddrPortFrom(own, port)
		}
	}
	if ip.Is4() {
		return netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), port)
	}
	return netip.AddrPortFrom(netip.IPv6Loopback(), port)
}

// isBroadcast reports whether an address is an IPv4 broadcast address.
func (h *Host) isBroadcast(to tcpip.FullAddress) bool {
	if to.Addr.Len() != header.IPv4AddressSize || to.Addr != header.IPv4Broadcast && !h.st.IsSubnetBroadcast(0, ipv4.ProtocolNumber, to.Addr) {
		return false // without the search for a route, which is expensive
	}
	r, err := h.st.FindRoute(to.NIC, tcpip.Address{}, to.Addr, ipv4.ProtocolNumber, false)
	if err != nil {
		return false // sending to it fails with the reason
	}
	defer r.Release()
	return r.IsOutboundBroadcast()
}

// leavesLoopback reports whether the socket is bound to a loopback address and ip is not
// the host's: no packet leaves a host with such a source (RFC 1122, section 3.2.1.3).
func (s *socket) leavesLoopback(ip netip.Addr) bool {
	return s.loopback && ip.IsValid() && !ip.Unmap().IsLoopback() && s.h.st.CheckLocalAddress(0, gv.Protocol(ip), gv.Address(ip)) == 0
}

// hasFamily reports whether a socket of n can be bound to a, or send to it.
func hasFamily(n api.Network, a netip.Addr) bool {
	switch n {
	case api.TCP4, api.UDP4, api.ICMP4:
		return a.Unmap().Is4()
	case api.TCP6, api.UDP6, api.ICMP6:
		return !a.Unmap().Is4()
	}
	return true
}
