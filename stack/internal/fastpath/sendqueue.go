package fastpath

import (
	"io"
	"slices"

	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// A sendQueue has the written bytes of a flow that the peer has not acknowledged, and their division into packets. The
// first packets are in flight. The others wait to be sent: at first one for each write, which are joined and cut later.
type sendQueue struct {
	queue
	packets []packet
	first   int // of packets; those before are acknowledged
	sent    int // packets in flight
	unsent  int // bytes of the packets that wait
}

// A packet is a segment, or a GSO packet of several segments. Until it is sent it may also be a whole write.
type packet struct {
	size  int
	flags header.TCPFlags // 0 while other packets may be joined to it
}

// pushed are the flags of a packet that ends where a write ends.
const pushed = header.TCPFlagAck | header.TCPFlagPsh

// inFlight returns the packets that were sent.
func (q *sendQueue) inFlight() []packet { return q.packets[q.first : q.first+q.sent] }

// waiting returns the packets that were not sent.
func (q *sendQueue) waiting() []packet { return q.packets[q.first+q.sent:] }

// add appends n bytes of r as a packet that waits. r has at least n bytes.
func (q *sendQueue) add(r io.Reader, n int) {
	q.packets, q.unsent = append(q.packets, packet{size: n}), q.unsent+n
	for n > 0 {
		b := q.grow(n)
		io.ReadFull(r, b)
		n -= len(b)
	}
}

// addSegment appends the bytes of a segment that is about to be sent.
func (q *sendQueue) addSegment(b []byte) {
	q.packets, q.unsent = append(q.packets, packet{len(b), pushed}), q.unsent+len(b)
	q.write(b)
}

// join joins the first n waiting packets into one.
func (q *sendQueue) join(n int) {
	w := q.waiting()
	for _, p := range w[1:n] {
		w[0].size += p.size
	}
	q.packets = q.packets[:len(q.packets)-len(w)+len(slices.Delete(w, 1, n))]
}

// cut cuts the first waiting packet in two: the first one keeps n bytes.
func (q *sendQueue) cut(n int) {
	at := q.first + q.sent
	q.packets = slices.Insert(q.packets, at+1, packet{q.packets[at].size - n, pushed})
	q.packets[at].size = n
}

// dropAcked drops the first n bytes, which the peer has acknowledged. It returns how many segments of size bytes they
// were.
func (q *sendQueue) dropAcked(n, size int) (segments int) {
	q.drop(n)
	for n > 0 {
		p := &q.packets[q.first]
		if p.size > n {
			segments += segmentCount(p.size, size) - segmentCount(p.size-n, size)
			p.size -= n
			break
		}
		segments += segmentCount(p.size, size)
		n -= p.size
		q.first++
		q.sent--
	}
	if q.first >= len(q.packets)-q.first { // so no more packets are moved than were dropped
		q.packets, q.first = q.packets[:copy(q.packets, q.packets[q.first:])], 0
	}
	return segments
}

// segmentCount returns how many segments of size bytes are needed for n bytes: gVisor's pCount.
func segmentCount(n, size int) int { return (n-1)/size + 1 }

func (q *sendQueue) clear() {
	q.drop(q.size)
	q.packets, q.first, q.sent, q.unsent = q.packets[:0], 0, 0, 0
}
