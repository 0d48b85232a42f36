package offload

import "encoding/binary"

// orderTracker records whether the segments of TCP streams arrive in order, across bursts. It has a
// fixed number of entries, and treats an unknown stream as in order. Streams with the same entry
// replace each other, which does no harm.
//
// The zero orderTracker is ready.
type orderTracker struct {
	streams [256]streamState
}

type streamState struct {
	stream uint64 // a hash of its addresses and ports
	next   uint32 // the sequence number after the last byte received
	run    int    // consecutive segments in order, at most inOrderAfter
}

// inOrderAfter is the number of segments that must arrive in order before a stream counts as in
// order again. With one loss in a hundred segments a stream seldom gets there. With 32 such a
// link causes twice as many timeouts as without merging, and 256 gains little.
const inOrderAfter = 128

// update records a TCP segment, and reports whether its stream is in order.
func (o *orderTracker) update(first []byte, h *Headers) bool {
	size, begins := h.Total-h.Payload, h.TCPFlags&tcpSYN != 0
	if size <= 0 && !begins {
		return true // no payload that could be out of order
	}
	stream := hash(first[h.L4:h.L4+4], hash(addresses(first, h), 0))
	p := &o.streams[stream%uint64(len(o.streams))]
	if begins { // a new connection with the same ports, and other sequence numbers
		*p = streamState{}
		return true
	}
	seq := binary.BigEndian.Uint32(first[h.L4+4:])
	end := seq + uint32(size)
	if p.stream != stream {
		*p = streamState{stream: stream, next: end, run: inOrderAfter}
		return true
	}
	if seq != p.next {
		p.run = 0
	} else if p.run < inOrderAfter {
		p.run++
	}
	if int32(end-p.next) > 0 {
		p.next = end
	}
	return p.run == inOrderAfter
}

// hash mixes b, whose length is a multiple of 4, into h. It has no random seed, so that simulations
// are repeatable.
func hash(b []byte, h uint64) uint64 {
	for ; len(b) > 0; b = b[4:] {
		h = (h ^ uint64(binary.LittleEndian.Uint32(b))) * 0x9e3779b97f4a7c15
		h ^= h >> 32
	}
	return h
}
