package stacktest

import (
	"encoding/binary"
	"net/netip"

	"github.com/ringtail-net/ringtail/hal"
)

// Ether returns an Ethernet frame.
func Ether(to, from hal.MAC, etherType uint16, payload []byte) []byte {
	p := append(append([]byte(nil), to[:]...), from[:]...)
	return append(binary.BigEndian.AppendUint16(p, etherType), payload...)
}

// UDP4 returns a UDP datagram over IPv4 with valid checksums.
func UDP4(from, to netip.AddrPort, payload []byte) []byte {
	p := make([]byte, 28, 28+len(payload))
	p[0], p[8], p[9] = 0x45, 64, 17
	binary.BigEndian.PutUint16(p[2:], uint16(28+len(payload)))
	copy(p[12:], from.Addr().AsSlice())
	copy(p[16:], to.Addr().AsSlice())
	binary.BigEndian.PutUint16(p[10:], ^Sum(0, p[:20]))
	binary.BigEndian.PutUint16(p[20:], from.Port())
	binary.BigEndian.PutUint16(p[22:], to.Port())
	binary.BigEndian.PutUint16(p[24:], uint16(8+len(payload)))
	p = append(p, payload...)
	even := append([]byte(nil), p[20:]...)
	if len(even)%2 > 0 {
		even = append(even, 0)
	}
	binary.BigEndian.PutUint16(p[26:], ^Sum(Sum(17+uint16(len(p)-20), p[12:20]), even))
	return p
}

// UDP6 returns a UDP datagram over IPv6 with a valid checksum.
func UDP6(from, to netip.AddrPort, payload []byte) []byte {
	length := uint16(8 + len(payload))
	p := make([]byte, 48, 49+len(payload))
	p[0], p[6], p[7] = 0x60, 17, 64
	binary.BigEndian.PutUint16(p[4:], length)
	copy(p[8:], from.Addr().AsSlice())
	copy(p[24:], to.Addr().AsSlice())
	binary.BigEndian.PutUint16(p[40:], from.Port())
	binary.BigEndian.PutUint16(p[42:], to.Port())
	binary.BigEndian.PutUint16(p[44:], length)
	p = append(p, payload...)
	even := p[:len(p)+len(p)%2]
	binary.BigEndian.PutUint16(p[46:], ^Sum(17+length, even[8:]))
	return p
}

// ARP returns an ARP request (1) or reply (2).
func ARP(op byte, from hal.MAC, fromIP netip.Addr, to hal.MAC, toIP netip.Addr) []byte {
	p := append([]byte{0, 1, 8, 0, 6, 4, 0, op}, from[:]...)
	p = append(append(p, fromIP.AsSlice()...), to[:]...)
	return append(p, toIP.AsSlice()...)
}

// ICMP6 returns an ICMPv6 message with a valid checksum and hop limit 255, as neighbor
// discovery requires.
func ICMP6(from, to netip.Addr, body []byte) []byte {
	if len(body)%2 > 0 {
		panic("odd")
	}
	p := make([]byte, 40, 40+len(body))
	p[0], p[6], p[7] = 0x60, 58, 255
	binary.BigEndian.PutUint16(p[4:], uint16(len(body)))
	copy(p[8:], from.AsSlice())
	copy(p[24:], to.AsSlice())
	p = append(p, body...)
	p[42], p[43] = 0, 0
	binary.BigEndian.PutUint16(p[42:], ^Sum(Sum(58+uint16(len(body)), p[8:40]), p[40:]))
	return p
}

// PrefixInfo returns a prefix information option. Flags: 0x80 on-link, 0x40 autonomous (SLAAC).
func PrefixInfo(p netip.Prefix, flags byte, valid, preferred uint32) []byte {
	o := []byte{3, 4, byte(p.Bits()), flags}
	o = binary.BigEndian.AppendUint32(o, valid)
	o = binary.BigEndian.AppendUint32(o, preferred)
	return append(append(o, 0, 0, 0, 0), p.Addr().AsSlice()...)
}

// Sum adds b, whose length is even, to a one's complement sum (RFC 1071).
func Sum(init uint16, b []byte) uint16 {
	s := uint32(init)
	for i := 0; i < len(b); i += 2 {
		s += uint32(b[i])<<8 | uint32(b[i+1])
	}
	for s > 0xffff {
		s = s>>16 + s&0xffff
	}
	return uint16(s)
}
