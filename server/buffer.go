package server

import (
	"fmt"
	"math/bits"
	"syscall"
)

// minBuffer is the capacity of the smallest buffer.
const minBuffer = 512

var errNoMemory = fmt.Errorf("server: the connection held the most of MaxBufferedBytes: %w", syscall.ENOBUFS)

// A buffer holds bytes of a connection. An empty buffer usually has no memory.
type buffer struct {
	data []byte
	read int // the bytes are data[read:]
}

func (b *buffer) bytes() []byte { return b.data[b.read:] }

func (b *buffer) len() int { return len(b.data) - b.read }

// truncate keeps at most the first n bytes.
func (b *buffer) truncate(n int) { b.data = b.data[:b.read+min(n, b.len())] }

// bufferSize returns the capacity of a buffer for n > 0 bytes. Doubling makes the time for a
// growing buffer linear in its size.
func bufferSize(n int) int { return max(1<<bits.Len(uint(n-1)), minBuffer) }

// append adds p to a buffer of the connection. It returns false if the connection is closing.
func (c *Conn) append(b *buffer, p []byte) bool {
	switch size := b.len() + len(p); {
	case len(b.data)+len(p) <= cap(b.data):
		b.data = append(b.data, p...)
	case size <= cap(b.data):
		*b = buffer{data: append(append(b.data[:0], b.bytes()...), p...)}
	default:
		c.resize(b, bufferSize(size), p)
	}
	return c.state < closing
}

// resize moves the bytes to memory of the given capacity and appends p, or closes the connection.
func (c *Conn) resize(b *buffer, size int, p []byte) {
	old := *b
	if !c.reserve(size, size-cap(old.data)) {
		return
	}
	m := &c.loop.memory
	data := m.get(size)
	if old.data != nil {
		data = append(data, old.bytes()...)
		m.put(old.data)
	}
	*b = buffer{data: append(data, p...)}
}

// shrink keeps a few remaining bytes from holding a large buffer.
func (c *Conn) shrink(b *buffer) {
	if b.len() == 0 {
		c.release(b)
	} else if size := bufferSize(b.len()); size <= cap(b.data)/4 {
		c.resize(b, size, nil)
	}
}

// drop removes the first n bytes.
func (c *Conn) drop(b *buffer, n int) {
	if n < b.len() {
		b.read += n
	} else {
		c.release(b)
	}
}

// release empties a buffer, whose memory nothing may refer to.
func (c *Conn) release(b *buffer) {
	if b.data != nil {
		c.unreserve(cap(b.data))
		c.loop.memory.put(b.data)
		*b = buffer{}
	}
}

// reserve lets the connection hold growth more bytes, for a buffer of the given size. At the limit
// it closes the connections that hold the most. It returns false if that is the connection itself.
func (c *Conn) reserve(size, growth int) bool {
	m := &c.loop.memory
	for c.state < closing && m.held+growth > m.limit {
		victim := m.largestHolder(c, size)
		c.loop.service.log.outOfMemory(victim.remote, m.limit)
		victim.abort(errNoMemory)
	}
	if c.state >= closing {
		return false
	}
	m.hold(c, growth)
	return true
}

// reserveForeign is reserve for memory that the host or crypto/tls has allocated.
func (c *Conn) reserveForeign(size, growth int) {
	c.reserve(size, growth)
	c.loop.memory.trimSpares()
}

// unreserve undoes reserve. A close has done that for all of the connection's memory.
func (c *Conn) unreserve(n int) {
	if c.state < closing {
		c.loop.memory.hold(c, -n)
	}
}
