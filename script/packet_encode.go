package script

import (
	"encoding/binary"
	"net/netip"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// be is the byte order of network protocols.
var be = binary.BigEndian

// defaultTTL is used for packets whose line has no ttl.
const defaultTTL = 64

func ethernet(dst, src hal.MAC, etherType uint16, body []byte) []byte {
	b := make([]byte, 0, hal.EthernetHeaderLen+len(body))
	b = append(append(b, dst[:]...), src[:]...)
	return append(be.AppendUint16(b, etherType), body...)
}

// segment returns a TCP segment with the numbers in p, which are those on the wire. The checksum is
// 0.
func segment(p *packet, src, dst netip.AddrPort, data []byte) []byte {
	opts := encodeOptions(p.options)
	b := be.AppendUint16(nil, src.Port())
	b = be.AppendUint16(b, dst.Port())
	b = be.AppendUint32(b, p.seq.v)
	b = be.AppendUint32(b, p.ack.v)
	b = append(b, byte(5+len(opts)/4)<<4, p.flags)
	b = be.AppendUint16(b, uint16(p.win.or(65535)))
	b = be.AppendUint16(b, 0)
	b = be.AppendUint16(b, uint16(p.urg.v))
	return append(append(b, opts...), data...)
}

// maxOptions is how many bytes of options a TCP header can have.
const maxOptions = 40

// encodeOptions returns the options, padded to a multiple of four bytes.
func encodeOptions(os []option) []byte {
	var b []byte
	for _, o := range os {
		switch o.kind {
		case optEnd, optNop:
			b = append(b, o.kind)
		case optMSS:
			b = be.AppendUint16(append(b, o.kind, 4), uint16(o.v.v))
		case optScale:
			b = append(b, o.kind, 3, byte(o.v.v))
		case optSACKOK:
			b = append(b, o.kind, 2)
		case optSACK:
			b = append(b, o.kind, byte(2+8*len(o.blocks)))
			for _, e := range o.blocks {
				b = be.AppendUint32(be.AppendUint32(b, e[0].v), e[1].v)
			}
		case optTimestamp:
			b = be.AppendUint32(be.AppendUint32(append(b, o.kind, 10), o.val.v), o.ecr.v)
		default:
			b = append(append(b, o.kind, byte(2+len(o.raw))), o.raw...)
		}
	}
	for len(b)%4 != 0 {
		b = append(b, optNop)
	}
	return b
}

func datagram(src, dst netip.AddrPort, data []byte) []byte {
	b := be.AppendUint16(nil, src.Port())
	b = be.AppendUint16(b, dst.Port())
	b = be.AppendUint16(b, uint16(8+len(data)))
	return append(be.AppendUint16(b, 0), data...)
}

// icmpMessage returns a message of ICMP or ICMPv6. rest is the second word of its header.
func icmpMessage(p *packet, rest uint32, data []byte) []byte {
	b := append([]byte{byte(p.icmp.typ.v), byte(p.icmp.code.v), 0, 0}, 0, 0, 0, 0)
	be.PutUint32(b[4:], rest)
	return append(b, data...)
}

// checksumOffset returns the offset of the checksum in a transport header, or -1 if it has none.
func checksumOffset(next uint8) int {
	switch next {
	case iphdr.TCP:
		return 16
	case iphdr.UDP:
		return 6
	case iphdr.ICMP, iphdr.ICMPv6:
		return 2
	}
	return -1
}

// setChecksum sets the checksum of a transport header and its payload.
func setChecksum(body []byte, next uint8, src, dst netip.Addr) {
	at := checksumOffset(next)
	if at < 0 || len(body) < at+2 {
		return
	}
	var s offload.Sum
	if next != iphdr.ICMP {
		s.Add(src.AsSlice())
		s.Add(dst.AsSlice())
		s.AddUint16(uint16(next))
		s.AddUint16(uint16(len(body)))
	}
	s.Add(body)
	v := ^s.Fold()
	if v == 0 && next == iphdr.UDP {
		v = 0xffff // RFC 768: a zero means that there is no checksum
	}
	be.PutUint16(body[at:], v)
}

func ipPacket(p *packet, next uint8, src, dst netip.Addr, body []byte) []byte {
	if src.Is4() {
		return ipv4(p, next, src, dst, body)
	}
	return ipv6(p, next, src, dst, body)
}

// packetID is the identification of all packets of scripts, so that fragments belong together.
const packetID = 1

func ipv4(p *packet, next uint8, src, dst netip.Addr, body []byte) []byte {
	b := []byte{0x45, byte(p.ip.tos.v)}
	b = be.AppendUint16(b, uint16(20+len(body)))
	b = be.AppendUint16(b, packetID)
	frag := uint16(p.ip.frag.v / 8)
	if p.ip.more.v != 0 {
		frag |= 0x2000
	}
	if !p.ip.frag.set && p.ip.df.or(1) != 0 {
		frag |= 0x4000
	}
	b = be.AppendUint16(b, frag)
	b = append(b, byte(p.ip.ttl.or(defaultTTL)), next, 0, 0)
	b = append(append(b, src.AsSlice()...), dst.AsSlice()...)
	var s offload.Sum
	s.Add(b)
	be.PutUint16(b[10:], ^s.Fold())
	return append(b, body...)
}

func ipv6(p *packet, next uint8, src, dst netip.Addr, body []byte) []byte {
	if p.ip.frag.set {
		h := be.AppendUint16([]byte{next, 0}, uint16(p.ip.frag.v&^7|p.ip.more.v))
		body = append(be.AppendUint32(h, packetID), body...)
		next = iphdr.Fragment
	}
	b := be.AppendUint32(nil, 6<<28|p.ip.tos.v<<20)
	b = be.AppendUint16(b, uint16(len(body)))
	b = append(b, next, byte(p.ip.ttl.or(defaultTTL)))
	b = append(append(b, src.AsSlice()...), dst.AsSlice()...)
	return append(b, body...)
}

// arpMessage returns an ARP message for IPv4 over Ethernet (RFC 826).
func arpMessage(op uint16, from hal.MAC, fromIP netip.Addr, to hal.MAC, toIP netip.Addr) []byte {
	b := []byte{0, 1, 8, 0, 6, 4}
	b = be.AppendUint16(b, op)
	b = append(append(b, from[:]...), fromIP.AsSlice()...)
	return append(append(b, to[:]...), toIP.AsSlice()...)
}

// neighborMessage returns the body of a neighbor advertisement or solicitation (RFC 4861, sections 4.3
// and 4.4).
func neighborMessage(typ byte, flags uint32, target netip.Addr, mac hal.MAC) []byte {
	b := be.AppendUint32([]byte{typ, 0, 0, 0}, flags)
	b = append(b, target.AsSlice()...)
	opt := byte(2) // the target's link address
	if typ == 135 {
		opt = 1 // the sender's
	}
	return append(append(b, opt, 1), mac[:]...)
}
