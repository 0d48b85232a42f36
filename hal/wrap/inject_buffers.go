package wrap

import "github.com/ringtail-net/ringtail/hal"

// bufferPool is a free list of packet memory in a few sizes. Only one goroutine uses it.
type bufferPool [len(bufferSizes)][][]byte

var bufferSizes = [...]int{256, 2 << 10, 16 << 10, 72 << 10}

// maxFreeBytes is how much free memory of each size a bufferPool keeps.
const maxFreeBytes = 1 << 20

// get returns a buffer of size bytes with undefined content.
func (b *bufferPool) get(size int) []byte {
	for i, max := range bufferSizes {
		if size > max {
			continue
		}
		if n := len(b[i]); n > 0 {
			buf := b[i][n-1]
			b[i] = b[i][:n-1]
			return buf[:size]
		}
		return make([]byte, size, max)
	}
	return make([]byte, size)
}

func (b *bufferPool) put(buf []byte) {
	for i, size := range bufferSizes {
		if cap(buf) == size && len(b[i]) < maxFreeBytes/size {
			b[i] = append(b[i], buf[:0])
		}
	}
}

// loans are buffers that are lent as frames. The frame's ref identifies the loan. Only one
// goroutine uses it. The zero value lends nothing; see newLoans.
type loans struct {
	bufs [][]byte
	free []uint64
}

func newLoans(n int) loans {
	l := loans{bufs: make([][]byte, n), free: make([]uint64, n)}
	for i := range l.free {
		l.free[i] = uint64(n - 1 - i)
	}
	return l
}

func (l *loans) available() int { return len(l.free) }

// lend returns a frame with a buffer. available must not be 0.
func (l *loans) lend(buf []byte, headroom int) hal.Frame {
	ref := l.free[len(l.free)-1]
	l.free = l.free[:len(l.free)-1]
	l.bufs[ref] = buf
	return hal.NewFrame(buf, headroom, len(buf)-headroom, ref)
}

// end ends a loan and returns its buffer, or nil if there is no such loan.
func (l *loans) end(f *hal.Frame) []byte {
	ref := f.Ref()
	if ref >= uint64(len(l.bufs)) || l.bufs[ref] == nil {
		return nil
	}
	buf := l.bufs[ref]
	l.bufs[ref] = nil
	l.free = append(l.free, ref)
	return buf
}
