package script

import (
	"fmt"
	"net/netip"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// decode parses a frame. Its sequence numbers and timestamps are those on the wire.
func decode(frame []byte) *packet {
	h, err := offload.Parse(frame)
	p := &packet{proto: protoIP}
	switch {
	case h.EtherType == iphdr.EtherARP && len(frame) >= h.L3+28:
		decodeARP(p, frame[h.L3:])
		return p
	case h.Version == 0:
		return p
	}
	p.src, p.dst = netip.AddrPortFrom(h.Src, h.SrcPort), netip.AddrPortFrom(h.Dst, h.DstPort)
	if h.Total > 0 && h.Total <= len(frame) {
		frame = frame[:h.Total] // the rest is padding
	}
	decodeIP(p, frame[h.L3:], &h)
	bad := offload.Verify([]hal.Frame{hal.NewFrame(frame, 0, len(frame), 0)}) == offload.Bad
	p.ip.badSum = bad || err != nil
	if err != nil || h.Fragment {
		p.ip.next, p.size = given(uint32(h.Proto)), given(uint32(len(frame)-h.L4))
		p.data = payload{set: true, data: frame[h.L4:]}
		return p
	}
	p.data = payload{set: true, data: frame[h.Payload:]}
	p.size = given(uint32(len(p.data.data)))
	switch body := frame[h.L4:]; {
	case h.Proto == iphdr.TCP:
		p.proto = protoTCP
		decodeTCP(p, body, h.Payload-h.L4)
	case h.Proto == iphdr.UDP:
		p.proto = protoUDP
	case h.Proto == iphdr.ICMP && h.Version == 4:
		p.proto = protoICMP
		decodeICMP(p, body)
	case h.Proto == iphdr.ICMPv6 && h.Version == 6:
		p.proto = protoICMP6
		decodeICMP(p, body)
	default:
		p.ip.next = given(uint32(h.Proto))
	}
	return p
}

// decodeIP parses the fields of an IP header that scripts can have.
func decodeIP(p *packet, b []byte, h *offload.Headers) {
	if h.Version == 6 {
		p.ip.tos, p.ip.ttl = given(be.Uint32(b)>>20&0xff), given(uint32(b[7]))
		if h.Fragment && b[6] == iphdr.Fragment && len(b) >= 48 {
			at := uint32(be.Uint16(b[42:]))
			p.ip.frag, p.ip.more = given(at&^7), given(at&1)
		}
		return
	}
	frag := uint32(be.Uint16(b[6:]))
	p.ip.tos, p.ip.ttl, p.ip.df = given(uint32(b[1])), given(uint32(b[8])), given(frag>>14&1)
	if h.Fragment {
		p.ip.frag, p.ip.more = given(frag&0x1fff*8), given(frag>>13&1)
	}
}

func decodeTCP(p *packet, b []byte, size int) {
	p.seq, p.ack = given(be.Uint32(b[4:])), given(be.Uint32(b[8:]))
	p.flags = b[13]
	p.ack.set = p.flags&flagACK != 0
	p.win, p.urg = given(uint32(be.Uint16(b[14:]))), given(uint32(be.Uint16(b[18:])))
	p.urg.set = p.flags&flagURG != 0
	p.hasOptions = true
	p.options = decodeOptions(b[20:size])
}

// decodeOptions parses TCP options up to the end of the list or the first malformed one.
func decodeOptions(b []byte) (os []option) {
	for len(b) > 0 {
		o := option{kind: b[0]}
		n := 1
		if o.kind > optNop {
			if len(b) < 2 || b[1] < 2 || int(b[1]) > len(b) {
				return append(os, option{kind: o.kind, raw: b[1:]})
			}
			n = int(b[1])
			o.decode(b[2:n])
		}
		os = append(os, o)
		if o.kind == optEnd {
			break
		}
		b = b[n:]
	}
	return os
}

func (o *option) decode(v []byte) {
	switch {
	case o.kind == optMSS && len(v) == 2:
		o.v = given(uint32(be.Uint16(v)))
	case o.kind == optScale && len(v) == 1:
		o.v = given(uint32(v[0]))
	case o.kind == optSACK && len(v)%8 == 0:
		for ; len(v) > 0; v = v[8:] {
			o.blocks = append(o.blocks, [2]num{given(be.Uint32(v)), given(be.Uint32(v[4:]))})
		}
	case o.kind == optTimestamp && len(v) == 8:
		o.val, o.ecr = given(be.Uint32(v)), given(be.Uint32(v[4:]))
	default:
		o.raw = v
	}
}

func decodeICMP(p *packet, b []byte) {
	p.icmp.typ, p.icmp.code = given(uint32(b[0])), given(uint32(b[1]))
	switch {
	case p.isEcho():
		p.icmp.id, p.icmp.seq = given(uint32(be.Uint16(b[4:]))), given(uint32(be.Uint16(b[6:])))
		p.src, p.dst = netip.AddrPortFrom(p.src.Addr(), 0), netip.AddrPortFrom(p.dst.Addr(), 0)
	case p.isNeighbor() && len(b) >= 24:
		p.icmp.target = netip.AddrFrom16([16]byte(b[8:24]))
		if len(b) >= 32 && b[25] == 1 {
			p.icmp.mac, p.icmp.hasMAC = hal.MAC(b[26:32]), true
		}
	case p.isError():
		p.icmp.mtu = given(be.Uint32(b[4:]) >> p.pointerShift())
	}
}

func decodeARP(p *packet, b []byte) {
	p.proto = protoARP
	p.arp.reply = b[7] == 2
	p.arp.target = netip.AddrFrom4([4]byte(b[24:28]))
	if p.arp.reply {
		p.arp.target = netip.AddrFrom4([4]byte(b[14:18]))
	}
	p.arp.mac, p.arp.hasMAC = hal.MAC(b[8:14]), p.arp.reply
}

// decodeQuote parses the beginning of a packet that an ICMP error quotes: addresses, ports and the
// sequence number.
func decodeQuote(b []byte) (p *packet, err error) {
	next, at := byte(0), 0
	p = &packet{}
	switch {
	case iphdr.IsV4(b) && len(b) >= iphdr.V4Len+8:
		ip := iphdr.V4(b)
		next, at = ip.Proto(), ip.HeaderLen()
		p.src, p.dst = netip.AddrPortFrom(ip.Src(), 0), netip.AddrPortFrom(ip.Dst(), 0)
	case iphdr.IsV6(b):
		ip := iphdr.V6(b)
		next, at = ip.NextHeader(), iphdr.V6Len
		p.src, p.dst = netip.AddrPortFrom(ip.Src(), 0), netip.AddrPortFrom(ip.Dst(), 0)
	}
	if at == 0 || len(b) < at+8 {
		return nil, fmt.Errorf("it quotes only %d bytes of a packet", len(b))
	}
	t := b[at:]
	switch next {
	case iphdr.TCP:
		p.proto, p.seq = protoTCP, given(be.Uint32(t[4:]))
	case iphdr.UDP:
		p.proto = protoUDP
	default:
		return p, nil
	}
	p.src = netip.AddrPortFrom(p.src.Addr(), be.Uint16(t))
	p.dst = netip.AddrPortFrom(p.dst.Addr(), be.Uint16(t[2:]))
	return p, nil
}
