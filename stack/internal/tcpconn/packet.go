package tcpconn

import "sync"

// A Packet is an outgoing segment for zero-copy sending. It refers to the payload in the
// connection's send buffer, and keeps that memory valid even after the data is acknowledged. Any
// goroutine may use a Packet, but only one at a time. Packet implements hal.Parcel.
type Packet struct {
	Head []byte // the headers, which the caller writes

	memory [14 + 40 + MaxHeaderLen]byte // backs Head; enough for Ethernet, IPv6 and TCP
	size   int                          // total length, including the headers
	pieces [][]byte                     // the payload
	chunks []*chunk                     // the memory of pieces, with one reference each
}

var packets = sync.Pool{New: func() any { return new(Packet) }}

// Packet converts a segment from [Conn.Next] into a Packet whose Head is headers bytes long. The
// caller must release the Packet.
func (s *Segment) Packet(headers int) *Packet {
	p := packets.Get().(*Packet)
	p.Head = p.memory[:headers]
	p.size = headers + s.Len
	p.pieces = append(p.pieces, s.Payload...)
	p.chunks = append(p.chunks, s.chunks[:len(s.Payload)]...)
	for _, c := range p.chunks {
		c.refs.Add(1)
	}
	return p
}

// Len returns the length of the packet in bytes, including the headers.
func (p *Packet) Len() int { return p.size }

// Pieces appends the headers and the pieces of the payload to buf.
func (p *Packet) Pieces(buf [][]byte) [][]byte { return append(append(buf, p.Head), p.pieces...) }

// Release drops the packet's references to its payload. The packet must not be used afterwards.
func (p *Packet) Release() {
	for _, c := range p.chunks {
		c.release()
	}
	clear(p.chunks)
	clear(p.pieces)
	p.chunks = p.chunks[:0]
	p.pieces = p.pieces[:0]
	packets.Put(p)
}
