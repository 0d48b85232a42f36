package nat

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// A packet is an IPv4 packet that a NAT changes in place. Unlike the parser of hal/offload it also
// reads the ports of a first fragment, and of the shortened packet that an ICMP error quotes.
//
// Checksums are adjusted and never recomputed, so the receiver still detects a bit that a cable has flipped.
type packet []byte

// A side is the source or the destination of a packet.
type side int

const (
	source side = iota
	destination
)

func (s side) other() side { return 1 - s }

// The offsets of fields in the IPv4 header.
const ipID, ipFragment, ipChecksum, ipAddrs = 4, 6, 10, 12

// Types of ICMP messages, and the length of their header.
const (
	icmpEchoReply, icmpUnreachable, icmpEcho, icmpTimeExceeded, icmpParameterProblem = 0, 3, 8, 11, 12

	icmpHeaderLen = 8
)

// hasHeader reports whether p begins with a whole IPv4 header. All other methods need one.
func (p packet) hasHeader() bool {
	return iphdr.IsV4(p) && iphdr.V4Len <= p.headerLen() && p.headerLen() <= len(p)
}

func (p packet) headerLen() int         { return iphdr.V4(p).HeaderLen() }
func (p packet) payload() []byte        { return p[p.headerLen():] }
func (p packet) proto() uint8           { return iphdr.V4(p).Proto() }
func (p packet) id() uint16             { return binary.BigEndian.Uint16(p[ipID:]) }
func (p packet) hasMoreFragments() bool { return p[ipFragment]&0x20 != 0 }
func (p packet) isLaterFragment() bool  { return iphdr.V4(p).IsLaterFragment() }

func (p packet) addrField(s side) []byte { return p[ipAddrs+4*s:][:4] }
func (p packet) addr(s side) netip.Addr  { return netip.AddrFrom4([4]byte(p.addrField(s))) }

// setAddr changes an address, and the checksum of the IP header only.
func (p packet) setAddr(s side, a netip.Addr) {
	adjustChecksum(p[ipChecksum:], p.addrField(s), a.AsSlice())
	copy(p.addrField(s), a.AsSlice())
}

// CanTranslate reports whether a [Table] can translate an IPv4 packet: TCP, UDP, ICMP echo, an ICMP error
// about one of these, or a fragment other than the first. The packet must have a whole IP header.
func CanTranslate(ipv4 []byte) bool {
	p := packet(ipv4)
	if p.isError() {
		return p.quoted().hasHeader() && p.quoted().hasPorts()
	}
	return p.isLaterFragment() || p.hasPorts()
}

// hasTransport reports whether p has the 8 bytes of its transport header that every ICMP error quotes.
func (p packet) hasTransport() bool { return !p.isLaterFragment() && len(p.payload()) >= 8 }

func (p packet) isICMP(types ...uint8) bool {
	return p.proto() == iphdr.ICMP && p.hasTransport() && slices.Contains(types, p.payload()[0])
}

func (p packet) hasPorts() bool {
	return p.hasTransport() && (p.proto() == iphdr.TCP || p.proto() == iphdr.UDP) || p.isICMP(icmpEcho, icmpEchoReply)
}

func (p packet) isError() bool {
	return p.isICMP(icmpUnreachable, icmpTimeExceeded, icmpParameterProblem)
}

// quoted returns the packet that an ICMP error is about.
func (p packet) quoted() packet { return p.payload()[icmpHeaderLen:] }

// portField returns the bytes of a port. The identifier of an echo is the port of the side that sends the request.
// The other side has none, and the result is nil.
func (p packet) portField(s side) []byte {
	switch {
	case p.proto() != iphdr.ICMP:
		return p.payload()[2*s:][:2]
	case p.isICMP(icmpEcho) == (s == source):
		return p.payload()[4:6]
	}
	return nil
}

func (p packet) addrPort(s side) netip.AddrPort {
	var port [2]byte
	copy(port[:], p.portField(s))
	return netip.AddrPortFrom(p.addr(s), binary.BigEndian.Uint16(port[:]))
}

// flow returns the protocol and the two ends. An ICMP error counts as the response to the packet that it
// quotes.
func (p packet) flow() (proto uint8, from, to netip.AddrPort) {
	if p.isError() {
		proto, to, from = p.quoted().flow()
		return proto, from, to
	}
	return p.proto(), p.addrPort(source), p.addrPort(destination)
}

// tcpFlags returns the flags of a TCP segment, and 0 for other packets.
func (p packet) tcpFlags() uint8 {
	const at = 13
	if p.proto() != iphdr.TCP || len(p.payload()) <= at {
		return 0
	}
	return p.payload()[at]
}

// translate changes one end of the flow, and all checksums that cover it.
func (p packet) translate(s side, to netip.AddrPort) {
	defer p.setAddr(s, to.Addr()) // last, because the checksum of the transport needs the old address
	l4 := p.payload()
	if p.isError() {
		old := slices.Clone(p.quoted())
		p.quoted().translate(s.other(), to)
		adjustChecksum(l4[2:], old, p.quoted())
		return
	}
	var sum []byte // nil: there is none, or the quote of an error ends before it
	switch {
	case p.proto() == iphdr.ICMP:
		sum = l4[2:]
	case p.proto() == iphdr.UDP && l4[6]|l4[7] != 0:
		sum = l4[6:]
	case p.proto() == iphdr.TCP && len(l4) >= 18:
		sum = l4[16:]
	}
	port := binary.BigEndian.AppendUint16(nil, to.Port())
	if sum != nil {
		adjustChecksum(sum, p.portField(s), port)
		if p.proto() != iphdr.ICMP { // the pseudo-header has the address
			adjustChecksum(sum, p.addrField(s), to.Addr().AsSlice())
		}
		if p.proto() == iphdr.UDP && sum[0]|sum[1] == 0 { // zero would mean none (RFC 768)
			sum[0], sum[1] = 0xff, 0xff
		}
	}
	copy(p.portField(s), port)
}

// adjustChecksum corrects the checksum in the first two bytes of sum, for 16-bit words that change from
// before to after (RFC 1624, equation 3).
func adjustChecksum(sum, before, after []byte) {
	s := uint64(^binary.BigEndian.Uint16(sum))
	for i := 0; i+1 < len(before); i += 2 {
		s += uint64(^binary.BigEndian.Uint16(before[i:])) + uint64(binary.BigEndian.Uint16(after[i:]))
	}
	for s > 0xffff {
		s = s&0xffff + s>>16
	}
	binary.BigEndian.PutUint16(sum, ^uint16(s))
}
