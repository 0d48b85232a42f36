// Package iphdr reads the fields of IP headers in place, and names the protocol numbers. Its
// functions are small enough to be inlined. To parse and validate a whole frame, use hal/offload.
package iphdr

import (
	"encoding/binary"
	"net/netip"
)

// The numbers of protocols and of IPv6 extension headers, as IANA assigns them.
const (
	HopByHop   = 0
	ICMP       = 1
	IGMP       = 2
	TCP        = 6
	UDP        = 17
	Routing    = 43
	Fragment   = 44
	ICMPv6     = 58
	DstOpts    = 60
	Experiment = 253 // RFC 4727
)

// The EtherTypes of IP and ARP.
const EtherIPv4, EtherARP, EtherIPv6 = 0x0800, 0x0806, 0x86dd

// The lengths of the headers in bytes, without options and extension headers.
const V4Len, V6Len = 20, 40

// IsV4 reports whether a packet has version 4 and is long enough for the methods of [V4].
func IsV4(p []byte) bool { return len(p) >= V4Len && p[0]>>4 == 4 }

// IsV6 reports whether a packet has version 6 and is long enough for the methods of [V6].
func IsV6(p []byte) bool { return len(p) >= V6Len && p[0]>>4 == 6 }

// A V4 is an IPv4 packet (RFC 791) of at least V4Len bytes. Its methods return lengths in bytes,
// as the sender has declared them, so the caller must check them.
type V4 []byte

// HeaderLen returns the length of the header with its options.
func (p V4) HeaderLen() int { return int(p[0]&15) * 4 }

// TotalLen returns the length of the header and the payload.
func (p V4) TotalLen() int { return int(binary.BigEndian.Uint16(p[2:4])) }

// IsFragment reports whether the packet has a fragment offset or the flag More Fragments.
func (p V4) IsFragment() bool { return binary.BigEndian.Uint16(p[6:8])&0x3fff != 0 }

// IsLaterFragment reports whether the packet has a fragment offset, and thus no transport header.
func (p V4) IsLaterFragment() bool { return binary.BigEndian.Uint16(p[6:8])&0x1fff != 0 }

// Proto returns the protocol of the payload.
func (p V4) Proto() uint8 { return p[9] }

// Src returns the source address.
func (p V4) Src() netip.Addr { return netip.AddrFrom4([4]byte(p[12:16])) }

// Dst returns the destination address.
func (p V4) Dst() netip.Addr { return netip.AddrFrom4([4]byte(p[16:20])) }

// A V6 is an IPv6 packet (RFC 8200) of at least V6Len bytes. As with a [V4], lengths are unchecked.
type V6 []byte

// PayloadLen returns the length of the extension headers and the payload, or 0 for a jumbogram.
func (p V6) PayloadLen() int { return int(binary.BigEndian.Uint16(p[4:6])) }

// NextHeader returns the type of the first extension header, or else the protocol of the payload.
func (p V6) NextHeader() uint8 { return p[6] }

// Src returns the source address.
func (p V6) Src() netip.Addr { return netip.AddrFrom16([16]byte(p[8:24])) }

// Dst returns the destination address.
func (p V6) Dst() netip.Addr { return netip.AddrFrom16([16]byte(p[24:40])) }

// IsListenerReport reports whether a packet that a host sends is of MLD (RFC 3810): to an IPv6
// group, with a hop-by-hop header.
func IsListenerReport(p []byte) bool {
	return IsV6(p) && V6(p).NextHeader() == HopByHop && V6(p).Dst().IsMulticast()
}
