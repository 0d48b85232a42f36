package tcpconn

import (
	"math/bits"
	"slices"
	"sort"
	"sync"
	"sync/atomic"
)

// A queue holds the bytes of a stream from start to end. Bytes behind a gap are at their place already, so it takes the
// same memory however a peer cuts them into segments. An empty queue holds no memory. The memory is pooled and never
// cleared: only bytes that were written may be read.
type queue struct {
	chunks     []*chunk
	start, end int64
	held       int // the memory of the chunks, in bytes
	spares     *spares
	one        [1]*chunk // the memory of chunks, while that is enough
}

func (q *queue) init(at int64, spares *spares) {
	q.chunks, q.start, q.end, q.spares = q.one[:0], at, at, spares
}

func (q *queue) size() int { return int(q.end - q.start) }

// extend moves the end forward.
func (q *queue) extend(to int64) {
	at := q.end
	if len(q.chunks) > 0 {
		at = q.chunks[len(q.chunks)-1].end()
	}
	for at < to {
		at = q.addChunk(int(max(to-at, at-q.start)), at) // so about half of the memory is in use
	}
	q.end = max(q.end, to)
}

// addChunk appends a chunk for n bytes from a position on, and returns its end.
func (q *queue) addChunk(n int, at int64) int64 {
	c := q.spares.newChunk(n, at)
	if q.chunks, q.held = append(q.chunks, c), q.held+c.memory(); cap(q.chunks) > len(q.one) {
		q.one[0] = nil
	}
	return c.end()
}

// reserveByte makes room for one more byte in a queue that is not empty, with as little memory as possible.
func (q *queue) reserveByte() {
	if q.chunks[len(q.chunks)-1].end() == q.end {
		q.addChunk(1, q.end)
	}
}

// find returns the index of the chunk that has a position.
func (q *queue) find(at int64) int {
	if at < q.chunks[0].end() {
		return 0
	}
	return q.search(at)
}

func (q *queue) search(at int64) int {
	return sort.Search(len(q.chunks), func(i int) bool { return q.chunks[i].end() > at })
}

func (q *queue) writeAt(b []byte, at int64) {
	if len(q.chunks) == 0 && at == q.end && len(b) <= 1<<maxChunk { // a message, and the queue is empty
		c := q.spares.newChunk(len(b), at)
		q.chunks, q.end, q.held = q.chunks[:1], at+int64(len(b)), c.memory()
		q.chunks[0] = c
		copy(c.data, b)
		return
	}
	q.extend(at + int64(len(b)))
	for i, n := q.find(at), 0; n < len(b); i++ {
		n += copy(q.chunks[i].from(at+int64(n)), b[n:])
	}
}

// read moves the first bytes to p, which they fill.
func (q *queue) read(p []byte) {
	for i, n := 0, 0; n < len(p); i++ {
		n += copy(p[n:], q.chunks[i].from(q.start+int64(n)))
	}
	q.drop(q.start + int64(len(p)))
}

// drop moves the start forward, also beyond the end.
func (q *queue) drop(to int64) {
	if q.start, q.end = to, max(q.end, to); len(q.chunks) > 0 {
		q.releaseUnused()
	}
}

func (q *queue) releaseUnused() {
	for i, c := range q.chunks {
		if q.start < q.end && q.start < c.end() {
			q.chunks = slices.Delete(q.chunks, 0, i)
			return
		}
		q.held -= c.memory()
		q.spares.release(c)
		q.chunks[i] = nil
	}
	q.chunks = q.chunks[:0]
}

// A chunk is memory of a queue. Packets refer to it as well, until they are sent or copied by a receiver in the same
// process.
type chunk struct {
	data  []byte
	start int64 // the position of data[0]
	refs  atomic.Int32
	next  *chunk // in spares
}

// Chunks have from 1<<minChunk to 1<<maxChunk bytes.
const minChunk, maxChunk = 8, 16

var chunks [maxChunk + 1]sync.Pool

// spares are free chunks of the smallest size. The connections of one goroutine share them, which is cheaper than a pool.
type spares struct {
	first *chunk
	n     int
}

// maxSpares is enough for the answers to several bursts.
const maxSpares = 256

// newChunk returns a chunk with room for n bytes from a position on, or the largest one.
func (s *spares) newChunk(n int, start int64) *chunk {
	c := s.first
	if c == nil || n > 1<<minChunk {
		return pooledChunk(n, start)
	}
	s.first, s.n, c.start = c.next, s.n-1, start
	return c
}

func pooledChunk(n int, start int64) *chunk {
	class := min(max(bits.Len(uint(n-1)), minChunk), maxChunk)
	c, ok := chunks[class].Get().(*chunk)
	if !ok {
		c = &chunk{data: make([]byte, 1<<class)}
	}
	c.start = start
	c.refs.Store(1)
	return c
}

// release ends a queue's reference to a chunk.
func (s *spares) release(c *chunk) {
	if len(c.data) > 1<<minChunk || s.n == maxSpares || c.refs.Load() > 1 {
		c.release()
		return
	}
	c.next, s.first, s.n = s.first, c, s.n+1
}

// memory returns the bytes that the chunk takes, with its own fields and its place in a queue.
func (c *chunk) memory() int { return len(c.data) + 64 }

func (c *chunk) end() int64 { return c.start + int64(len(c.data)) }

// from returns the memory from a position on.
func (c *chunk) from(at int64) []byte { return c.data[at-c.start:] }

// release ends a reference to a chunk.
func (c *chunk) release() {
	if c.refs.Add(-1) == 0 {
		c.next = nil
		chunks[bits.Len(uint(len(c.data)-1))].Put(c)
	}
}
