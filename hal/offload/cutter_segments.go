package offload

import (
	"encoding/binary"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// TCP flags that differ between the segments of a GSO packet, or decide whether segments can be
// merged.
const (
	tcpFIN = 0x01
	tcpSYN = 0x02
	tcpPSH = 0x08
	tcpACK = 0x10
	tcpCWR = 0x80
)

// segments is the template for the segments of a GSO packet: the headers with all fields that
// change set to zero, the sums over them, and the values for the next segment.
type segments struct {
	headers Headers // of the GSO packet

	head    [hal.Contiguous]byte
	headLen int // Ethernet, IP and transport
	l3, l4  int
	version uint8
	udp     bool

	size int      // most payload of a segment
	meta hal.Meta // NeedsCsum if the device finishes the checksums

	ipSum Sum // over the IPv4 header
	base  Sum // over the pseudo-header (without length) and the transport header

	id    uint16 // of IPv4
	seq   uint32
	flags uint8

	isTunnel bool    // the fields above describe the packet in a datagram
	outer    Headers // of that datagram
}

// reset makes the template for a GSO packet that checkGSOHeaders has accepted.
func (g *segments) reset(first []byte, m hal.Meta, offloads hal.Offload) {
	h := &g.headers
	g.headLen, g.l3, g.l4 = h.Payload, h.L3, h.L4
	g.version, g.udp, g.size = h.Version, h.Proto == iphdr.UDP, int(m.GSOSize)
	g.meta = hal.Meta{}
	if offloads&hal.Csum != 0 {
		g.meta = hal.Meta{NeedsCsum: true, CsumStart: m.CsumStart, CsumOffset: m.CsumOffset}
	}
	copy(g.head[:], first[:g.headLen])
	ip, l4 := g.head[g.l3:g.l4], g.head[g.l4:g.headLen]

	if g.version == 4 {
		g.id = binary.BigEndian.Uint16(ip[4:])
		clear(ip[2:6])   // length, ID
		clear(ip[10:12]) // checksum
		g.ipSum = Sum{}
		g.ipSum.Add(ip)
	}

	// The field holds the sum of the pseudo-header, in which only the length changes.
	field := l4[m.CsumOffset:][:2]
	g.base = Sum{}
	g.base.AddUint16(binary.BigEndian.Uint16(field))
	g.base.AddUint16(^uint16(h.Total - h.L4))
	clear(field)
	if g.udp {
		clear(l4[4:6]) // length
	} else {
		g.seq, g.flags = binary.BigEndian.Uint32(l4[4:]), l4[13]
		clear(l4[4:8])
		l4[13] = 0
	}
	if !g.meta.NeedsCsum {
		g.base.Add(l4)
	}
}

// finish completes the headers of a segment with n bytes of payload, in b, and prepares the next
// segment. s is the sum over the template and, unless the device finishes the checksum, the
// payload.
func (g *segments) finish(b []byte, n int, s Sum, last bool) {
	ip, l4 := b[g.l3:g.l4], b[g.l4:g.headLen]
	size := uint16(g.headLen - g.l4 + n) // transport header and payload
	g.finishIP(ip, size)
	s.AddUint16(size) // of the pseudo-header
	field := l4[udpCsum:]
	if g.udp {
		binary.BigEndian.PutUint16(l4[4:], size)
	} else {
		field = l4[tcpCsum:]
		flags := g.flags
		if !last {
			flags &^= tcpPSH | tcpFIN
		}
		l4[13] = flags
		binary.BigEndian.PutUint32(l4[4:], g.seq)
		g.flags &^= tcpCWR // CWR refers to the first segment only (RFC 3168)
		g.seq += uint32(n)
	}
	if g.meta.NeedsCsum {
		binary.BigEndian.PutUint16(field, s.Fold())
		return
	}
	// Fields that are zero in the template.
	if g.udp {
		s.AddUint16(size)
	} else {
		s.AddUint16(binary.BigEndian.Uint16(l4[4:]))
		s.AddUint16(binary.BigEndian.Uint16(l4[6:]))
		s.AddUint16(uint16(l4[13]))
	}
	putCsum(field, s, g.udp)
}

// finishIP writes the changing fields of the IP header before size bytes. The ID is incremented
// even if the packet must not be fragmented, as network cards do it.
func (g *segments) finishIP(ip []byte, size uint16) {
	if g.version == 6 {
		binary.BigEndian.PutUint16(ip[4:], uint16(len(ip)-iphdr.V6Len)+size)
		return
	}
	total := uint16(len(ip)) + size
	binary.BigEndian.PutUint16(ip[2:], total)
	binary.BigEndian.PutUint16(ip[4:], g.id)
	s := g.ipSum
	s.AddUint16(total)
	s.AddUint16(g.id)
	putCsum(ip[10:], s, false)
	g.id++
}
