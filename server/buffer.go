package server

import "math/bits"

// minBuffer is the capacity of the smallest buffer.
const minBuffer = 512

// A buffer holds bytes of a connection. An empty buffer usually has no memory.
type buffer struct {
	data    []byte
	read    int     // the bytes are data[read:]
	account account // to which the capacity is charged
}

func (b *buffer) bytes() []byte { return b.data[b.read:] }

func (b *buffer) len() int { return len(b.data) - b.read }

// counted returns how much of the capacity counts towards the limit.
func (b *buffer) counted() int {
	if b.account == lastReads || b.account == mediumRequests {
		return 0
	}
	return cap(b.data)
}

// truncate keeps at most the first n bytes.
func (b *buffer) truncate(n int) { b.data = b.data[:b.read+min(n, b.len())] }

// growth returns by how much the capacity must grow for n more bytes.
func (b *buffer) growth(n int) int {
	if b.len()+n <= cap(b.data) {
		return 0
	}
	return bufferSize(b.len()+n) - cap(b.data)
}

// bufferSize returns the capacity of a buffer for n > 0 bytes. Doubling makes the time for a
// growing buffer linear in its size.
func bufferSize(n int) int { return max(1<<bits.Len(uint(n-1)), minBuffer) }
