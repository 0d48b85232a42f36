package fastpath

import (
	"io"
	"iter"
	"math/bits"
	"slices"
	"sync"
	"sync/atomic"

	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// A queue holds the bytes of a stream, in order. Its memory is pooled, and never cleared.
type queue struct {
	chunks  []*chunk // oldest first
	dropped int      // bytes of the first chunk that were dropped
	size    int      // bytes in the queue
}

// grow appends between 1 and n bytes, and returns them for the caller to fill.
func (q *queue) grow(n int) []byte {
	if k := len(q.chunks); k == 0 || len(q.chunks[k-1].data) == cap(q.chunks[k-1].data) {
		q.chunks = append(q.chunks, newChunk(max(n, q.size)))
	}
	c := q.chunks[len(q.chunks)-1]
	from := len(c.data)
	c.data = c.data[:min(from+n, cap(c.data))]
	q.size += len(c.data) - from
	return c.data[from:]
}

func (q *queue) write(b []byte) {
	for len(b) > 0 {
		b = b[copy(q.grow(len(b)), b):]
	}
}

// pieces yields the n bytes that start at the offset from, each piece with its chunk.
func (q *queue) pieces(from, n int) iter.Seq2[*chunk, []byte] {
	return func(yield func(*chunk, []byte) bool) {
		from, n := from+q.dropped, n
		for _, c := range q.chunks {
			if from >= len(c.data) {
				from -= len(c.data)
				continue
			}
			b := c.data[from:min(from+n, len(c.data))]
			from, n = 0, n-len(b)
			if !yield(c, b) || n == 0 {
				return
			}
		}
	}
}

func (q *queue) drop(n int) {
	q.dropped, q.size = q.dropped+n, q.size-n
	k := 0
	for k < len(q.chunks) && q.dropped >= len(q.chunks[k].data) {
		q.dropped -= len(q.chunks[k].data)
		q.chunks[k].release()
		k++
	}
	if k > 0 {
		rest := copy(q.chunks, q.chunks[k:])
		clear(q.chunks[rest:])
		q.chunks = q.chunks[:rest]
	}
}

// A chunk is memory of a queue. Packets refer to it as well until they are sent, or copied by a receiver in the same
// process.
type chunk struct {
	data []byte // the part in use; only the queue uses the capacity after it
	refs atomic.Int32
}

// Chunks have from 1<<minChunk to 1<<maxChunk bytes.
const (
	minChunk = 11
	maxChunk = 16
)

var chunks [maxChunk + 1]sync.Pool

// newChunk returns a chunk with room for n bytes, or the largest one. The queue passes at least its own size as n, so that
// about half of its memory is in use.
func newChunk(n int) *chunk {
	class := min(max(bits.Len(uint(n-1)), minChunk), maxChunk)
	c, ok := chunks[class].Get().(*chunk)
	if !ok {
		c = &chunk{data: make([]byte, 0, 1<<class)}
	}
	c.refs.Store(1)
	return c
}

// release ends a reference to a chunk.
func (c *chunk) release() {
	if c.refs.Add(-1) == 0 {
		c.data = c.data[:0]
		chunks[bits.Len(uint(cap(c.data)-1))].Put(c)
	}
}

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
