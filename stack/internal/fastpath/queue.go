package fastpath

import (
	"iter"
	"math/bits"
	"sync"
	"sync/atomic"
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
