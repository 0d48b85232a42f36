package sequences

import (
	"encoding/binary"
	"net/netip"
	"slices"

	"gvisor.dev/gvisor/pkg/tcpip/checksum"
)

// Protocol numbers, including the numbers of IPv6's extension headers.
const (
	icmp4, igmp, tcp, udp, icmp6                           = 1, 2, 6, 17, 58
	hopByHop, routing, fragment, auth, noNext, destOptions = 0, 43, 44, 51, 59, 60
)

// The flags of IPv4 and of TCP.
const (
	dontFragment, moreFragments  = 0x4000, 0x2000
	fin, syn, rst, ack, urg, ece = 0x01, 0x02, 0x04, 0x10, 0x20, 0x40
	psh, cwr                     = 0x08, 0x80
)

// The ICMPv6 types of neighbor discovery (RFC 4861).
const routerSolicit, routerAdvert, neighborSolicit, neighborAdvert, redirect = 133, 134, 135, 136, 137

var be = binary.BigEndian

func u16(n int) []byte            { return be.AppendUint16(nil, uint16(n)) }
func u32(n uint32) []byte         { return be.AppendUint32(nil, n) }
func zeros(n int) []byte          { return make([]byte, n) }
func join(parts ...[]byte) []byte { return slices.Concat(parts...) }

// pad appends zeros to b until b and a header of so many bytes fill whole units.
func pad(b []byte, header, unit int) []byte { return join(b, zeros(-(header+len(b))&(unit-1))) }

// A packet is an IP packet of either version.
type packet struct {
	src, dst netip.Addr
	ttl, tos byte
	id, frag int         // of IPv4; frag has the flags and the offset
	options  []byte      // of IPv4
	headers  []extension // of IPv6
	proto    byte
	body     []byte
}

// An extension is an IPv6 extension header without its first byte, which names the next header.
type extension struct {
	kind byte
	rest []byte
}

// chain links headers to a protocol. It returns the number of the first header, and all headers.
func chain(headers []extension, proto byte) (first byte, b []byte) {
	for _, h := range slices.Backward(headers) {
		proto, b = h.kind, join([]byte{proto}, h.rest, b)
	}
	return proto, b
}

// header returns all bytes before the body.
func (p packet) header() []byte {
	addrs := join(p.src.AsSlice(), p.dst.AsSlice())
	if p.src.Is6() {
		next, headers := chain(p.headers, p.proto)
		return join([]byte{0x60 | p.tos>>4, p.tos << 4, 0, 0}, u16(len(headers)+len(p.body)), []byte{next, p.ttl}, addrs, headers)
	}
	n := 20 + len(p.options)
	h := join([]byte{0x40 | byte(n/4), p.tos}, u16(n+len(p.body)), u16(p.id), u16(p.frag), []byte{p.ttl, p.proto, 0, 0}, addrs, p.options)
	setHeaderChecksum(h)
	return h
}

// setHeaderChecksum sets the checksum of an IPv4 header.
func setHeaderChecksum(h []byte) {
	be.PutUint16(h[10:], 0)
	be.PutUint16(h[10:], ^checksum.Checksum(h, 0))
}

func (p packet) bytes() []byte { return join(p.header(), p.body) }

// parse returns a packet of the host, or the zero packet. Extension headers remain in the body.
func parse(b []byte) (p packet) {
	switch {
	case len(b) >= 40 && b[0]>>4 == 6:
		p.src, p.dst = netip.AddrFrom16([16]byte(b[8:])), netip.AddrFrom16([16]byte(b[24:]))
		p.proto, p.ttl = b[6], b[7]
		p.body = b[40:]
	case len(b) >= 20 && b[0]>>4 == 4:
		n := int(b[0]&0x0f) * 4
		p.src, p.dst = netip.AddrFrom4([4]byte(b[12:])), netip.AddrFrom4([4]byte(b[16:]))
		p.id, p.frag = int(be.Uint16(b[4:])), int(be.Uint16(b[6:]))
		p.ttl, p.proto = b[8], b[9]
		p.options, p.body = b[20:n], b[n:]
	}
	return p
}

// offset returns the position of an IPv4 fragment, in bytes.
func (p packet) offset() int { return p.frag & 0x1fff * 8 }

// is reports whether p starts with a complete header of the transport protocol.
func (p packet) is(proto byte) bool {
	n := p.transportLen()
	return p.proto == proto && p.offset() == 0 && n > 0 && n <= len(p.body)
}

// transportLen returns the length of the transport header, or 0 if a TCP header is invalid.
func (p packet) transportLen() int {
	if p.proto != tcp {
		return 8
	}
	if len(p.body) < 20 || p.body[12]>>4 < 5 {
		return 0
	}
	return int(p.body[12]>>4) * 4
}

// The fields of TCP and UDP.
func (p packet) srcPort() int    { return int(be.Uint16(p.body)) }
func (p packet) dstPort() int    { return int(be.Uint16(p.body[2:])) }
func (p packet) seq() uint32     { return be.Uint32(p.body[4:]) }
func (p packet) ack() uint32     { return be.Uint32(p.body[8:]) }
func (p packet) flags() byte     { return p.body[13] }
func (p packet) payload() []byte { return p.body[p.transportLen():] }

// checksumAt returns the offset of the checksum in the body.
func (p packet) checksumAt() int {
	switch p.proto {
	case tcp:
		return 16
	case udp:
		return 6
	}
	return 2
}

// pseudoSum returns the sum of the pseudo-header.
func (p packet) pseudoSum() uint16 {
	if p.proto == icmp4 || p.proto == igmp {
		return 0
	}
	return checksum.Checksum(join(p.src.AsSlice(), p.dst.AsSlice(), u16(int(p.proto)), u32(uint32(len(p.body)))), 0)
}

// setChecksum sets the body's checksum, if the body has room for it.
func (p packet) setChecksum() {
	if at := p.checksumAt(); len(p.body) >= at+2 {
		be.PutUint16(p.body[at:], 0)
		be.PutUint16(p.body[at:], ^checksum.Checksum(p.body, p.pseudoSum()))
	}
}

// piece returns a fragment with the bytes of p's body from one offset to another.
func (p packet) piece(from, to int, more bool) packet {
	field6 := from
	p.body, p.frag = p.body[from:to], from/8
	if more {
		p.frag |= moreFragments
		field6 |= 1
	}
	p.headers = append(slices.Clip(p.headers), extension{fragment, join(zeros(1), u16(field6), u32(uint32(p.id)))})
	return p
}

// A segment is a TCP segment with size bytes of payload.
type segment struct {
	from, to     int
	seq, ack     uint32
	flags        byte
	window, size int
	options      []byte
}

func (s segment) bytes() []byte {
	words := byte(5 + len(s.options)/4)
	h := join(u16(s.from), u16(s.to), u32(s.seq), u32(s.ack), []byte{words << 4, s.flags}, u16(s.window), u32(0), s.options)
	return append(h, make([]byte, s.size)...)
}

// acknowledge returns the segment with which a correct peer responds to a segment of the host.
func acknowledge(p packet) segment {
	s := segment{from: p.dstPort(), to: p.srcPort(), seq: p.ack(), ack: p.seq() + uint32(len(p.payload())), flags: ack, window: 65535}
	if p.flags()&(syn|fin) != 0 {
		s.ack++
	}
	if p.flags()&(syn|ack) == syn {
		s.flags |= syn
	}
	for i := 20; i+10 <= p.transportLen(); i++ {
		if p.body[i] == 8 && p.body[i+1] == 10 { // a timestamp, which also serves as the peer's clock
			s.options = join([]byte{1, 1, 8, 10}, p.body[i+2:i+6], p.body[i+2:i+6])
			break
		}
	}
	return s
}

func datagram(from, to int, payload []byte) []byte {
	return join(u16(from), u16(to), u16(8+len(payload)), u16(0), payload)
}

// icmp returns an ICMP, IGMP or MLD message. The first four bytes of rest complete its header.
func icmp(kind, code byte, rest ...[]byte) []byte {
	return join(append([][]byte{{kind, code, 0, 0}}, rest...)...)
}

// arpMessage returns a request (1) or a reply (2).
func arpMessage(op int, mac []byte, sender, target netip.Addr) []byte {
	return join([]byte{0, 1, 8, 0, 6, 4}, u16(op), mac, sender.AsSlice(), zeros(6), target.AsSlice())
}

// ndpOption returns an option of neighbor discovery.
func ndpOption(kind byte, parts ...[]byte) []byte {
	value := pad(join(parts...), 2, 8)
	return join([]byte{kind, byte(len(value)/8 + 1)}, value)
}

// The types of DHCP messages, and the ports of the services whose payload has a format.
const (
	discover, offer, request, decline, leased, refused, release, inform = 1, 2, 3, 4, 5, 6, 7, 8
	dnsPort, dhcpServerPort, dhcpClientPort                             = 53, 67, 68
)

// dhcpMessage returns a client's request (1) or a server's reply (2), with the header of UDP.
func dhcpMessage(op, kind byte, xid, mac []byte, yours netip.Addr, options ...[]byte) []byte {
	fixed := join([]byte{op, 1, 6, 0}, xid, zeros(8), yours.AsSlice(), zeros(8), mac, zeros(202), u32(0x63825363))
	message := join(fixed, dhcpOption(53, []byte{kind}), join(options...), []byte{255})
	if op == 1 {
		return datagram(dhcpClientPort, dhcpServerPort, message)
	}
	return datagram(dhcpServerPort, dhcpClientPort, message)
}

func dhcpOption(code byte, value []byte) []byte { return join([]byte{code, byte(len(value))}, value) }
