package offload

import (
	"bytes"
	"encoding/binary"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// A Merger coalesces consecutive TCP segments of one burst into large packets, as NICs and kernels
// do (LRO, GRO). This helps because a stack's cost depends mostly on the number of packets, not
// bytes.
//
// Call Add for each packet of a burst, in arrival order. If Add does not accept a packet, deliver
// the packets that Next returns before that packet:
//
//	for each chain of the burst, verified:
//		took := m.Add(chain, &headers)
//		for p := m.Next(); p != nil; p = m.Next() {
//			deliver(p)
//		}
//		if !took {
//			deliver(chain)
//		}
//	m.End()
//	for p := m.Next(); p != nil; p = m.Next() {
//		deliver(p)
//	}
//
// Then release the burst. The packets of one stream stay in order, but packets of different streams
// may be reordered.
//
// The receiver sends one ACK for a coalesced packet, so Limit bounds the bytes that one ACK covers.
// A stream whose segments have recently arrived out of order is not coalesced, because its sender
// detects losses by counting ACKs.
//
// A coalesced packet can exceed the MTU, and its transport checksum is invalid. It is suitable only
// for a stack that terminates the connection and does not verify checksums again. A host that
// forwards packets must not coalesce them.
//
// The zero Merger is ready to use. It allocates only until it has seen its largest burst, and can
// be reused after End. It is not safe for concurrent use.
type Merger struct {
	// Limit is the longest merged packet, in bytes. Zero: the maximum of the IP length field.
	Limit int

	open     []*Merged // packets that may grow, the oldest first
	ready    []*Merged // complete packets
	returned int       // how many of ready Next has returned
	free     []*Merged
	order    orderTracker
}

// mergeStreams is how many streams a Merger merges at a time. A burst with more streams has few
// segments to merge.
const mergeStreams = 8

// maxIPLen is the maximum of the length field of IPv4 and of IPv6.
const maxIPLen = 65535

// A Merged is a packet of one or more segments. It is valid until the burst is released, or until
// the next call of Add.
type Merged struct {
	Headers Headers // of the first segment; Total is that of the whole packet

	parts  [][]byte // headers and payload of the first segment, payloads of the others
	count  int
	seq    uint32
	pushed bool   // one of the segments had PSH
	window uint16 // of the last
	chain  []hal.Frame
}

// Len returns the length of the packet, its Ethernet header included.
func (p *Merged) Len() int { return p.Headers.Total }

// Segments returns the number of segments in the packet.
func (p *Merged) Segments() int { return p.count }

// First returns the chain of the first segment, as it was received.
func (p *Merged) First() []hal.Frame { return p.chain }

// CopyTo copies the packet to dst, which has Len bytes. The lengths, the checksum of the IPv4
// header, PSH and the window are set for the whole packet. The transport checksum is not.
func (p *Merged) CopyTo(dst []byte) {
	rest := dst
	for _, b := range p.parts {
		rest = rest[copy(rest, b):]
	}
	if p.count == 1 {
		return
	}
	h := &p.Headers
	ip, tcp := dst[h.L3:h.L4], dst[h.L4:h.Payload]
	if h.Version == 4 {
		binary.BigEndian.PutUint16(ip[2:], uint16(h.Total-h.L3))
		clear(ip[10:12])
		var s Sum
		s.Add(ip)
		putCsum(ip[10:], s, false)
	} else {
		binary.BigEndian.PutUint16(ip[4:], uint16(h.Total-h.L4))
	}
	if p.pushed {
		tcp[13] |= tcpPSH
	}
	binary.BigEndian.PutUint16(tcp[14:], p.window)
}

// Add takes a packet with headers h and returns true, if it is a TCP segment that can be merged
// with others. Its frames, and the bytes that h was parsed from, must not change until Next has
// returned the packet and it has been copied. If Add does not take a packet, it completes the
// packet of the same stream that it has taken before, which has to be delivered first.
//
// Checksums are not checked: add only verified packets.
func (m *Merger) Add(chain []hal.Frame, h *Headers) (took bool) {
	m.recycle()
	if h.Version == 0 || h.Proto != iphdr.TCP || h.Fragment || h.Payload < h.L4+tcpLen {
		return false
	}
	i := m.find(chain[0].Data, h)
	inOrder := m.order.update(chain[0].Data, h)
	able := inOrder && mergeable(chain, h)
	if i >= 0 {
		if p := m.open[i]; able && p.accepts(chain[0].Data, h) && m.fits(p, h) {
			p.join(chain, h)
			return true
		}
		m.complete(i)
	}
	if !able {
		return false
	}
	if len(m.open) == mergeStreams {
		m.complete(0)
	}
	p := m.newMerged()
	p.begin(chain, h)
	m.open = append(m.open, p)
	return true
}

// Skip records a segment that is delivered in another way, so that the segments after it count as
// in order. It reports whether the stream has recently been in order. Otherwise Add would not take
// the segment.
func (m *Merger) Skip(first []byte, h *Headers) (inOrder bool) { return m.order.update(first, h) }

// End completes all packets.
func (m *Merger) End() {
	m.ready = append(m.ready, m.open...)
	clear(m.open)
	m.open = m.open[:0]
}

// Next returns the next complete packet, or nil.
func (m *Merger) Next() *Merged {
	if m.returned == len(m.ready) {
		return nil
	}
	m.returned++
	return m.ready[m.returned-1]
}

// recycle reuses the packets that Next has returned.
func (m *Merger) recycle() {
	if m.returned == 0 {
		return
	}
	for _, p := range m.ready[:m.returned] {
		p.reset()
		m.free = append(m.free, p)
	}
	n := copy(m.ready, m.ready[m.returned:])
	clear(m.ready[n:])
	m.ready, m.returned = m.ready[:n], 0
}

func (m *Merger) newMerged() *Merged {
	n := len(m.free)
	if n == 0 {
		return new(Merged)
	}
	p := m.free[n-1]
	m.free = m.free[:n-1]
	return p
}

// complete moves the open packet i to the complete ones.
func (m *Merger) complete(i int) {
	m.ready = append(m.ready, m.open[i])
	m.open = append(m.open[:i], m.open[i+1:]...)
}

// find returns the index of the open packet of a segment's stream, or -1.
func (m *Merger) find(first []byte, h *Headers) int {
	for i, p := range m.open {
		o := &p.Headers
		if o.SrcPort == h.SrcPort && o.DstPort == h.DstPort && o.Version == h.Version &&
			bytes.Equal(addresses(p.chain[0].Data, o), addresses(first, h)) {
			return i
		}
	}
	return -1
}

// addresses returns the source and destination addresses in the IP header.
func addresses(first []byte, h *Headers) []byte {
	if h.Version == 4 {
		return first[h.L3+12 : h.L3+20]
	}
	return first[h.L3+8 : h.L3+40]
}

// mergeable reports whether a TCP segment can be merged: it has payload, no flag that refers to its
// position in the stream, and nothing between its IP and TCP headers.
func mergeable(chain []hal.Frame, h *Headers) bool {
	plain := iphdr.V4Len
	if h.Version == 6 {
		plain = iphdr.V6Len
	}
	return h.L4-h.L3 == plain && h.TCPFlags&^tcpPSH == tcpACK &&
		h.Total > h.Payload && h.Payload <= len(chain[0].Data) && chain[0].Meta.GSO == hal.GSONone
}

// accepts reports whether a segment continues the packet: its sequence number is the next one, and
// its headers are the same except for PSH, the window, and the fields that differ in every packet.
func (p *Merged) accepts(first []byte, h *Headers) bool {
	o := &p.Headers
	a, b := p.chain[0].Data, first
	if h.Payload != o.Payload || binary.BigEndian.Uint32(b[h.L4+4:]) != p.seq {
		return false
	}
	if h.Version == 4 {
		// Type of service, the flags for fragments, and time to live.
		if a[o.L3+1] != b[h.L3+1] || a[o.L3+6] != b[h.L3+6] || a[o.L3+8] != b[h.L3+8] {
			return false
		}
	} else if !bytes.Equal(a[o.L3:o.L3+4], b[h.L3:h.L3+4]) || a[o.L3+7] != b[h.L3+7] {
		return false // traffic class, flow label, hop limit
	}
	return bytes.Equal(a[:o.L3], b[:h.L3]) && // MAC addresses
		bytes.Equal(a[o.L4+8:o.L4+13], b[h.L4+8:h.L4+13]) && // acknowledgement, data offset
		bytes.Equal(a[o.L4+18:o.Payload], b[h.L4+18:h.Payload]) // urgent pointer, options
}

// fits reports whether the packet stays within the limits with one more segment.
func (m *Merger) fits(p *Merged, h *Headers) bool {
	from := h.L3
	if h.Version == 6 {
		from = h.L4
	}
	size := p.Headers.Total + h.Total - h.Payload
	return size-from <= maxIPLen && (m.Limit == 0 || size <= m.Limit)
}

func (p *Merged) begin(chain []hal.Frame, h *Headers) {
	p.Headers, p.chain, p.count = *h, chain, 0
	p.Headers.Total = 0
	p.seq = binary.BigEndian.Uint32(chain[0].Data[h.L4+4:])
	p.pushed = false
	p.add(chain, h, 0)
}

func (p *Merged) join(chain []hal.Frame, h *Headers) { p.add(chain, h, h.Payload) }

// add appends the bytes of a segment, starting at offset from.
func (p *Merged) add(chain []hal.Frame, h *Headers, from int) {
	tcp := chain[0].Data[h.L4:]
	p.count++
	p.seq += uint32(h.Total - h.Payload)
	p.pushed = p.pushed || h.TCPFlags&tcpPSH != 0
	p.window = binary.BigEndian.Uint16(tcp[14:])
	p.Headers.Total += h.Total - from
	end := h.Total
	for i := range chain {
		d := chain[i].Data
		p.parts = append(p.parts, d[from:min(end, len(d))])
		if end <= len(d) {
			return // the rest is padding
		}
		from, end = 0, end-len(d)
	}
}

// reset drops the references to the device's memory.
func (p *Merged) reset() {
	clear(p.parts)
	p.parts, p.chain = p.parts[:0], nil
}
