package offload

import (
	"encoding/binary"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// In a packet of a tunnel such as VXLAN, the metadata from Linux describe the inner packet. A socket
// that reads the outer datagram gets no metadata, so we must do the NIC's work before that.

// completeInner finishes a partial checksum that lies behind a packet's own transport header, and
// returns the new metadata. Linux has computed the outer checksum for the finished packet.
func completeInner(packet []byte, m hal.Meta) hal.Meta {
	switch m.CsumStart - hal.EthernetHeaderLen {
	case iphdr.V4Len:
		return m
	case iphdr.V6Len:
		if binary.BigEndian.Uint16(packet[12:]) == iphdr.EtherIPv6 {
			return m
		}
	}
	if h, err := Parse(packet); err != nil || h.Version == 0 || int(m.CsumStart) <= h.L4 {
		return m
	}
	var s Sum
	s.Add(packet[m.CsumStart:])
	putCsum(packet[int(m.CsumStart)+int(m.CsumOffset):], s, m.CsumOffset == udpCsum)
	return hal.Meta{CsumValid: true}
}

// enterTunnel makes g.headers describe the inner packet instead of the outer datagram.
// Its copies stay out of the frame of Reset.
//
//go:noinline
func (g *segments) enterTunnel(first []byte, size int, m hal.Meta) (err error) {
	g.outer = g.headers
	g.headers, err = parseInner(first, size, &g.outer, m)
	return err
}

// parseInner is checkGSOHeaders for the packet in the datagram that outer describes. The offsets of
// the result count from the outer packet's first byte.
//
// The metadata only tell where the inner IP header ends. So parseInner searches backwards for one
// that ends there and has the right length, which works for every tunnel protocol.
func parseInner(first []byte, size int, outer *Headers, m hal.Meta) (h Headers, err error) {
	start := int(m.CsumStart)
	switch {
	case start >= min(len(first), hal.Contiguous):
		return h, errGSOHeaders
	case !outer.isWhole(first, size):
		return h, errGSOLength
	case outer.routed:
		return h, errGSOType
	}
	var frame [hal.Contiguous]byte
	for at := start - iphdr.V4Len; at >= outer.Payload; at -= 4 {
		etherType := uint16(iphdr.EtherIPv4)
		if iphdr.IsV6(first[at:]) {
			etherType = iphdr.EtherIPv6
		}
		// The inner packet may have no Ethernet header of its own.
		skip, inner := at-hal.EthernetHeaderLen, m
		b := frame[:copy(frame[:], first[skip:min(len(first), hal.Contiguous)])]
		binary.BigEndian.PutUint16(b[12:], etherType)
		inner.CsumStart, inner.HdrLen = uint16(start-skip), 0
		if h.Parse(b) == nil && h.checkGSOHeaders(b, size-skip, inner) == nil {
			h.L3, h.L4, h.Payload, h.Total = h.L3+skip, h.L4+skip, h.Payload+skip, size
			if m.HdrLen != 0 && int(m.HdrLen) != h.Payload {
				return h, errGSOHdrLen
			}
			return h, nil
		}
	}
	return h, errGSOType
}

// finishOuter completes the outer headers of a segment whose inner packet is finished.
func (g *segments) finishOuter(segment []hal.Frame) {
	h, b, size := &g.outer, segment[0].Data, hal.PacketLen(segment)
	ip, udp := b[h.L3:h.L4], b[h.L4:h.Payload]
	if h.Version == 6 {
		binary.BigEndian.PutUint16(ip[4:], uint16(size-h.L3-iphdr.V6Len))
	} else {
		binary.BigEndian.PutUint16(ip[2:], uint16(size-h.L3))
		clear(ip[10:12])
		var s Sum
		s.Add(ip)
		putCsum(ip[10:], s, false)
		binary.BigEndian.PutUint16(g.head[h.L3+4:], binary.BigEndian.Uint16(ip[4:])+1) // the next ID
	}
	binary.BigEndian.PutUint16(udp[4:], uint16(size-h.L4))
	if binary.BigEndian.Uint16(udp[udpCsum:]) != 0 { // else the tunnel sends no checksums
		clear(udp[udpCsum:])
		var s Sum
		h.addPseudo(&s, b, size-h.L4)
		addRange(&s, segment, h.L4, size)
		putCsum(udp[udpCsum:], s, true)
	}
}
