// Package opbuf copies bytes into and out of the buffers of an op. Both TCPs and the datagram
// sockets use it, so reads allocate and writes advance in the same way on every kind of socket.
//
//	w := opbuf.SinkOf(op, len(payload)) // an io.Writer
//	w.Write(payload)
//	op.N = w.Len()
//
// Sinks and sources are small values, and are not safe for concurrent use.
package opbuf

import (
	"io"

	"github.com/ringtail-net/ringtail/api"
)

// A Sink is an io.Writer that copies received bytes into the buffers of a read. If the read has no
// buffers, the Sink allocates them when the first byte is written.
type Sink struct {
	op    *api.Op
	bufs  [][]byte
	limit int // how many bytes to allocate for an op without buffers
	off   int // the offset in bufs[0]
	n     int // the number of bytes written
}

// NewSink returns a Sink that fills bufs, and allocates nothing.
func NewSink(bufs [][]byte) Sink { return Sink{bufs: bufs} }

// SinkOf returns the Sink of a read for which n bytes are available.
func SinkOf(op *api.Op, n int) Sink {
	if op.Max > 0 {
		n = min(n, op.Max)
	}
	return Sink{op: op, bufs: op.Bufs, limit: n}
}

// Len returns how many bytes are in the buffers.
func (w *Sink) Len() int { return w.n }

// Allocate allocates the buffers of a read that has none.
func (w *Sink) Allocate() {
	if w.bufs == nil && w.limit > 0 && w.op.Alloc != nil {
		w.bufs = w.op.Alloc(w.op, w.limit)
		w.op.Bufs = w.bufs
	}
}

// Next returns the memory for the next bytes, which is empty if the buffers are full.
func (w *Sink) Next() []byte {
	for len(w.bufs) > 0 && w.off == len(w.bufs[0]) {
		w.bufs, w.off = w.bufs[1:], 0
	}
	if len(w.bufs) == 0 {
		return nil
	}
	return w.bufs[0][w.off:]
}

// Advance records that n bytes were put into the memory from Next.
func (w *Sink) Advance(n int) {
	w.off += n
	w.n += n
}

// Write implements io.Writer. It returns io.ErrShortWrite if the buffers are full.
func (w *Sink) Write(p []byte) (n int, err error) {
	w.Allocate()
	for n < len(p) {
		k := copy(w.Next(), p[n:])
		if k == 0 {
			return n, io.ErrShortWrite
		}
		w.Advance(k)
		n += k
	}
	return n, nil
}

// A Source is the part of a write that has not been sent yet. It is a tcpip.Payloader, from which
// gVisor reads. A copy of a Source advances independently of the original. The zero value is empty.
type Source struct {
	bufs [][]byte
	off  int // the offset in bufs[0]
	left int // the number of bytes that remain
}

// NewSource returns a Source with all bytes of bufs.
func NewSource(bufs [][]byte) Source { return Source{bufs: bufs, left: Len(bufs)} }

// Len returns the total length of bufs.
func Len(bufs [][]byte) (n int) {
	for _, b := range bufs {
		n += len(b)
	}
	return n
}

// Len returns how many bytes are left.
func (r *Source) Len() int { return r.left }

// Buffers returns how many buffers are left.
func (r *Source) Buffers() int { return len(r.bufs) }

// AppendTo appends the bytes that are left to bufs, without copying them.
func (r *Source) AppendTo(bufs [][]byte) [][]byte {
	if len(r.bufs) == 0 {
		return bufs
	}
	return append(append(bufs, r.bufs[0][r.off:]), r.bufs[1:]...)
}

// Next returns the next contiguous bytes. The Source must not be empty.
func (r *Source) Next() []byte {
	r.Advance(0)
	return r.bufs[0][r.off:]
}

// Advance skips n bytes, and drops the buffers that it has exhausted.
func (r *Source) Advance(n int) {
	r.left -= n
	r.off += n
	for len(r.bufs) > 0 && r.off >= len(r.bufs[0]) {
		r.off -= len(r.bufs[0])
		r.bufs = r.bufs[1:]
	}
}

// Read implements io.Reader.
func (r *Source) Read(p []byte) (n int, err error) {
	for n < len(p) && r.left > 0 {
		k := copy(p[n:], r.bufs[0][r.off:])
		n += k
		r.Advance(k)
	}
	if n == 0 && len(p) > 0 {
		return 0, io.EOF
	}
	return n, nil
}
