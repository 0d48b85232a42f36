package netconf

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
)

// AddrPort converts the address of a socket or a peer. A link-local address gets its
// interface as its zone (RFC 4007, section 6), as in package net: without a zone an answer
// could leave on another link.
func (m *Manager) AddrPort(a tcpip.FullAddress) netip.AddrPort {
	ip := gv.IP(a.Addr)
	if ip.Is6() && ip.IsLinkLocalUnicast() {
		if i := m.interfaceOf(a.NIC); i != nil {
			ip = i.zoned(ip)
		} else if a.NIC == 0 && len(m.interfaces) == 1 {
			ip = m.interfaces[0].zoned(ip)
		}
	}
	return netip.AddrPortFrom(ip, a.Port)
}

// FullAddress converts an address to bind to or to send to. On a socket of both
// families, the empty address is gVisor's wildcard for both, and the IPv4-mapped
// form of 0.0.0.0 is its wildcard for IPv4.
func (m *Manager) FullAddress(ap netip.AddrPort, dualStack bool) tcpip.FullAddress {
	to := tcpip.FullAddress{Port: ap.Port(), Addr: gv.Address(ap.Addr())}
	switch ip := ap.Addr(); {
	case ip.Is4() && ip.IsUnspecified() && dualStack:
		to.Addr = header.IPv4MappedIPv6Subnet.ID()
	case ip.IsUnspecified():
		to.Addr = tcpip.Address{}
	case ip.Zone() != "":
		if i := m.interfaceOfZone(ip.Zone()); i != nil {
			to.NIC = i.id
		}
	case ip.Is6() && (ip.IsLinkLocalUnicast() || ip.IsLinkLocalMulticast()) && len(m.interfaces) == 1:
		to.NIC = m.interfaces[0].id
	}
	return to
}

// Owner returns the interface that has an address, or 0. It also returns 0 for a link-local
// address that gVisor has generated. gVisor may return the loopback interface instead,
// from which only the host itself can be reached: while the host talks to an address of its
// own, gVisor adds that address there
// (docs/upstream.md, "Own addresses move to the loopback interface").
func (m *Manager) Owner(a netip.Addr) tcpip.NICID {
	if m.st.CheckLocalAddress(0, gv.Protocol(a), gv.Address(a)) == 0 {
		return 0 // the host does not have it; if a bind names an interface, gVisor accepts any IPv4 address
	}
	for _, i := range m.interfaces {
		for _, p := range i.prefixes() {
			if p.Addr() == a.Unmap() {
				return i.id
			}
		}
	}
	return 0
}

// IsBroadcast reports whether an address is an IPv4 broadcast address.
func (m *Manager) IsBroadcast(to tcpip.FullAddress) bool {
	if to.Addr.Len() != header.IPv4AddressSize || to.Addr != header.IPv4Broadcast && !m.st.IsSubnetBroadcast(0, ipv4.ProtocolNumber, to.Addr) {
		return false // without the search for a route, which is expensive
	}
	r, err := m.st.FindRoute(to.NIC, tcpip.Address{}, to.Addr, ipv4.ProtocolNumber, false)
	if err != nil {
		return false // sending to it fails with the reason
	}
	defer r.Release()
	return r.IsOutboundBroadcast()
}

// OwnAddress converts a destination address. It returns none for a group or a broadcast address.
func (m *Manager) OwnAddress(to tcpip.Address) netip.Addr {
	a := gv.IP(to)
	// A broadcast address ends in at least two one bits. Most others are not looked up.
	if a.IsMulticast() || to.Len() == 4 && a.As4()[3]&3 == 3 && (to == header.IPv4Broadcast || m.st.IsSubnetBroadcast(0, header.IPv4ProtocolNumber, to)) {
		return netip.Addr{}
	}
	return a
}
