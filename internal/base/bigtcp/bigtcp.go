// Package bigtcp splits the GSO packets of Linux's BIG TCP into ordinary GSO packets.
//
// Such a packet is too long for the length field of its IP header, which is therefore zero. It comes from
// a sender on the same machine whose gso_max_size is above 64 KiB, or from GRO with such a gro_max_size.
// Older kernels also insert a hop-by-hop header with the length into an IPv6 packet (RFC 2675).
//
//	if splitter.Reset(frame.Data, frame.Meta) {
//		for splitter.More() {
//			process(splitter.Next())
//		}
//	}
package bigtcp

import (
	"encoding/binary"
	"math"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// MaxPacket is the length of the longest packet of BIG TCP, in bytes: Linux's GSO_MAX_SIZE and an
// Ethernet header.
const MaxPacket = hal.EthernetHeaderLen + 8*math.MaxUint16

// maxPart is the length of the longest packet that a Splitter returns.
const maxPart = hal.EthernetHeaderLen + math.MaxUint16

const (
	l3       = hal.EthernetHeaderLen
	jumboLen = 8 // a hop-by-hop header with only the Jumbo Payload option
	tcpLen   = 20

	optionJumbo = 0xc2

	tcpFIN = 0x01
	tcpPSH = 0x08
	tcpCWR = 0x80
)

// A Splitter splits a packet in place, without copying its payload. The zero Splitter is ready for Reset.
// Only one goroutine at a time may use it.
type Splitter struct {
	headers [hal.Contiguous]byte // of the next part
	meta    hal.Meta             // of every part
	packet  []byte               // nil after the last part
	next    int                  // the offset of the next part's payload in packet
}

// Reset starts to split a packet with the metadata m, and reports whether it is a valid packet of BIG TCP.
// If so, Next will overwrite the packet. Otherwise there are no parts.
func (s *Splitter) Reset(packet []byte, m hal.Meta) bool {
	s.packet = nil
	l4 := int(m.CsumStart)
	if len(packet) <= maxPart || !lacksLength(packet, m) || l4+tcpLen > len(s.headers) {
		return false
	}
	payload := l4 + int(packet[l4+12]>>4)*4
	if payload < l4+tcpLen || payload > len(s.headers) || m.GSOSize == 0 || payload+int(m.GSOSize) > maxPart {
		return false
	}
	s.packet, s.next, s.meta = packet, payload, m
	s.meta.HdrLen = uint16(payload)
	copy(s.headers[:], packet[:payload])
	if m.GSO == hal.GSOTCP6 && packet[l3+6] == iphdr.HopByHop {
		s.removeJumboOption()
	}
	return true
}

// lacksLength reports whether a long GSO packet has the IP header of BIG TCP, directly before its TCP header.
func lacksLength(packet []byte, m hal.Meta) bool {
	ipLen := int(m.CsumStart) - l3
	switch etherType := binary.BigEndian.Uint16(packet[12:]); {
	case m.GSO == hal.GSOTCP4 && etherType == iphdr.EtherIPv4:
		ip := iphdr.V4(packet[l3:])
		return ip.TotalLen() == 0 && ip.Proto() == iphdr.TCP && ipLen >= iphdr.V4Len && ipLen == ip.HeaderLen()
	case m.GSO == hal.GSOTCP6 && etherType == iphdr.EtherIPv6:
		ip := iphdr.V6(packet[l3:])
		isPlain := ip.NextHeader() == iphdr.TCP && ipLen == iphdr.V6Len
		isJumbogram := ip.NextHeader() == iphdr.HopByHop && ipLen == iphdr.V6Len+jumboLen &&
			ip[iphdr.V6Len] == iphdr.TCP && ip[iphdr.V6Len+2] == optionJumbo
		return ip.PayloadLen() == 0 && (isPlain || isJumbogram)
	}
	return false
}

func (s *Splitter) removeJumboOption() {
	s.headers[l3+6] = iphdr.TCP
	copy(s.headers[l3+iphdr.V6Len:], s.headers[l3+iphdr.V6Len+jumboLen:])
	s.meta.CsumStart -= jumboLen
	s.meta.HdrLen -= jumboLen
}

// More reports whether there is a part for Next.
func (s *Splitter) More() bool { return s.packet != nil }

// Next returns the next part: a GSO packet of at most 64 KiB, which holds whole segments. The part is valid
// only until the next call, which writes its headers over the end of this part. More must have returned true.
func (s *Splitter) Next() hal.Frame {
	headers, segment := s.headers[:s.meta.HdrLen], int(s.meta.GSOSize)
	segments := (maxPart - len(headers)) / segment
	end := min(s.next+segments*segment, len(s.packet))
	part := s.packet[s.next-len(headers) : end : end]
	copy(part, headers)
	setLength(part, s.meta)

	l4 := int(s.meta.CsumStart)
	if end == len(s.packet) {
		s.packet = nil
	} else {
		part[l4+13] &^= tcpFIN | tcpPSH
		s.advance(segments)
	}
	frame := hal.NewFrame(part, 0, len(part), 0)
	frame.Meta = s.meta
	return frame
}

// advance moves the headers past some segments.
func (s *Splitter) advance(segments int) {
	be := binary.BigEndian
	bytes := segments * int(s.meta.GSOSize)
	s.next += bytes
	tcp := s.headers[s.meta.CsumStart:]
	be.PutUint32(tcp[4:], be.Uint32(tcp[4:])+uint32(bytes))
	tcp[13] &^= tcpCWR // CWR refers to the first segment only (RFC 3168)
	if s.meta.GSO == hal.GSOTCP4 {
		id := s.headers[l3+4:]
		be.PutUint16(id, be.Uint16(id)+uint16(segments))
	}
}

// setLength writes a part's length into its IP header, and updates the checksums that depend on the length.
func setLength(part []byte, m hal.Meta) {
	be := binary.BigEndian
	ip, tcp := part[l3:m.CsumStart], part[m.CsumStart:]
	var pseudo offload.Sum
	if m.GSO == hal.GSOTCP4 {
		be.PutUint16(ip[2:], uint16(len(ip)+len(tcp)))
		clear(ip[10:12])
		var header offload.Sum
		header.Add(ip)
		be.PutUint16(ip[10:], ^header.Fold())
		pseudo.Add(ip[12:iphdr.V4Len])
	} else {
		be.PutUint16(ip[4:], uint16(len(tcp)))
		pseudo.Add(ip[8:iphdr.V6Len])
	}
	pseudo.AddUint16(iphdr.TCP)
	pseudo.AddUint16(uint16(len(tcp)))
	be.PutUint16(tcp[16:], pseudo.Fold())
}
