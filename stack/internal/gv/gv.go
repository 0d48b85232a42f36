// Package gv translates between gVisor's types and the standard library's: addresses, options,
// errors and logs. It is for the packages below stack, and holds no state of a host.
//
//	r, err := st.FindRoute(0, tcpip.Address{}, gv.Address(peer), gv.Protocol(peer), false)
//	if err != nil {
//		return gv.Errno(err) // such as syscall.ENETUNREACH
//	}
package gv

import (
	"net/netip"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// Loopback is the NIC ID of a host's loopback interface. The IDs of the other interfaces start at
// 2.
const Loopback = 1

// Address converts an address to gVisor's type. An IPv4-mapped address becomes an IPv4 address, and
// an invalid address becomes the empty one, which is gVisor's wildcard.
func Address(a netip.Addr) tcpip.Address {
	if !a.IsValid() {
		return tcpip.Address{}
	}
	return ExactAddress(a.Unmap())
}

// IP converts an address from gVisor's type. An IPv4-mapped address becomes an IPv4 address.
func IP(a tcpip.Address) netip.Addr { return ExactIP(a).Unmap() }

// ExactAddress converts a valid address to gVisor's type. An IPv4-mapped address stays an IPv6
// address, so this is the conversion for the addresses in a packet: an IPv6 packet must not pass
// for one from an IPv4 peer.
func ExactAddress(a netip.Addr) tcpip.Address {
	if a.Is4() {
		return tcpip.AddrFrom4(a.As4())
	}
	return tcpip.AddrFrom16(a.As16())
}

// ExactIP converts an address from gVisor's type. An IPv4-mapped address stays an IPv6 address, and
// the empty address becomes the invalid one.
func ExactIP(a tcpip.Address) netip.Addr {
	ip, _ := netip.AddrFromSlice(a.AsSlice())
	return ip
}

// ProtocolOf returns the IP version of one of gVisor's addresses. An IPv4-mapped address counts as
// an IPv6 address.
func ProtocolOf(a tcpip.Address) tcpip.NetworkProtocolNumber {
	if a.Len() == header.IPv4AddressSize {
		return header.IPv4ProtocolNumber
	}
	return header.IPv6ProtocolNumber
}

// Protocol returns the IP version that reaches an address.
func Protocol(a netip.Addr) tcpip.NetworkProtocolNumber {
	if a.Unmap().Is4() {
		return header.IPv4ProtocolNumber
	}
	return header.IPv6ProtocolNumber
}

// ProtocolAddress converts an interface's address and prefix length to gVisor's type.
func ProtocolAddress(p netip.Prefix) tcpip.ProtocolAddress {
	return tcpip.ProtocolAddress{
		Protocol:          Protocol(p.Addr()),
		AddressWithPrefix: tcpip.AddressWithPrefix{Address: Address(p.Addr()), PrefixLen: p.Bits()},
	}
}

// Subnet converts the destination of a route to gVisor's type.
func Subnet(p netip.Prefix) tcpip.Subnet {
	return tcpip.AddressWithPrefix{Address: Address(p.Masked().Addr()), PrefixLen: p.Bits()}.Subnet()
}

// Prefix converts an interface's address from gVisor's type. An IPv4-mapped address stays an IPv6
// address.
func Prefix(p tcpip.AddressWithPrefix) netip.Prefix {
	return netip.PrefixFrom(ExactIP(p.Address), p.PrefixLen)
}

// SubnetPrefix converts the destination of a route from gVisor's type. An IPv4-mapped address stays
// an IPv6 address.
func SubnetPrefix(s tcpip.Subnet) netip.Prefix {
	return Prefix(tcpip.AddressWithPrefix{Address: s.ID(), PrefixLen: s.Prefix()})
}
