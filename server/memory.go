package server

import (
	"container/heap"
	"math/bits"
)

// A memory is one core's share of MaxBufferedBytes. It knows which connection holds the most, and
// keeps released buffers for reuse.
type memory struct {
	limit   int
	poisons bool // released buffers are overwritten; see api.Config.Strict

	held int // by all connections; together with spareBytes it never exceeds limit

	// holders has the connections that hold more than the smallest buffer. The others never hold
	// more than a connection that asks for memory, so a short request need not change the heap.
	holders holderHeap

	spare      [bits.UintSize][][]byte // by the logarithm of the capacity
	spareBytes int
}

// holding is a connection's entry in the memory of its core.
type holding struct {
	held  int
	place int // the index in memory.holders plus 1, or 0
}

// hold records that c holds n more bytes. n may be negative.
func (m *memory) hold(c *Conn, n int) {
	m.held += n
	c.held += n
	switch isLarge := c.held > minBuffer; {
	case c.place == 0 && !isLarge:
	case c.place == 0:
		heap.Push(&m.holders, c)
	case isLarge:
		heap.Fix(&m.holders, c.place-1)
	default:
		heap.Remove(&m.holders, c.place-1)
	}
}

// largestHolder returns the connection to close when c needs a buffer of the given size. That is c
// itself if nobody holds as much, so one huge response cannot close many small clients.
func (m *memory) largestHolder(c *Conn, size int) *Conn {
	largest := c
	for _, other := range m.holders[:min(len(m.holders), 3)] { // the heap's root may be c
		if other != c && other.held >= max(largest.held, size) {
			largest = other
		}
	}
	return largest
}

// get returns an empty slice whose capacity is size, a power of two. The caller holds that much.
func (m *memory) get(size int) []byte {
	spare := &m.spare[bits.TrailingZeros(uint(size))]
	last := len(*spare) - 1
	if last < 0 {
		m.trimSpares()
		return make([]byte, 0, size)
	}
	p := (*spare)[last]
	(*spare)[last] = nil
	*spare = (*spare)[:last]
	m.spareBytes -= size
	return p
}

// put takes back a result of get, which the caller no longer holds.
func (m *memory) put(p []byte) {
	if m.poisons {
		for i := range p {
			p[i] = 0xdb
		}
	}
	size, room := cap(p), min(m.limit/8, m.limit-m.held)
	if size > room {
		return
	}
	if m.spareBytes+size > room {
		m.dropSpares() // they may have sizes that nobody needs any more
	}
	spare := &m.spare[bits.TrailingZeros(uint(size))]
	*spare = append(*spare, p[:0])
	m.spareBytes += size
}

// trimSpares follows a call of hold for memory that is no spare buffer.
func (m *memory) trimSpares() {
	if m.held+m.spareBytes > m.limit {
		m.dropSpares()
	}
}

func (m *memory) dropSpares() {
	clear(m.spare[:])
	m.spareBytes = 0
}

// A holderHeap implements heap.Interface. Its root holds the most memory.
type holderHeap []*Conn

func (h holderHeap) Len() int { return len(h) }

func (h holderHeap) Less(i, j int) bool { return h[i].held > h[j].held }

func (h holderHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].place = i + 1
	h[j].place = j + 1
}

func (h *holderHeap) Push(x any) {
	c := x.(*Conn)
	*h = append(*h, c)
	c.place = len(*h)
}

func (h *holderHeap) Pop() any {
	last := len(*h) - 1
	c := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	c.place = 0
	return c
}
