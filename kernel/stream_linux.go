package kernel

import (
	"math"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"golang.org/x/sys/unix"
)

// maxWrite limits the bytes of one system call, because a long write delays the poller's other
// sockets.
const maxWrite = 256 << 10

// A cursor is the progress of a write on a stream.
type cursor struct {
	op   *api.Op
	rest [][]byte
	off  int // in rest[0]
}

// advance skips n bytes, and drops the buffers that are used up.
func (w *cursor) advance(n int) {
	w.off += n
	for len(w.rest) > 0 && w.off >= len(w.rest[0]) {
		w.off -= len(w.rest[0])
		w.rest = w.rest[1:]
	}
}

// write executes api.KindWrite as far as there is room.
func (s *socket) write(op *api.Op) (done bool) {
	switch {
	case op.Batch != nil:
		return s.writeBatch(op)
	case !s.network.Stream():
		return s.writeDatagram(op)
	}
	w := cursor{op: op, rest: op.Bufs}
	if s.written.op == op {
		w = s.written
	}
	size := s.work.msg.fill(w.rest, w.off, maxWrite)
	n, err := s.work.msg.write(s.fd)
	op.N += n
	w.advance(n)
	if err == nil && n == size && len(w.rest) > 0 {
		err = s.awaitAgain(eventsOut) // there may be more room, but other sockets are served first
	}
	if err == unix.EAGAIN || err == nil && len(w.rest) > 0 {
		s.written, s.writable = w, false
		return false
	}
	if err == unix.EPIPE && !s.hasConnected() {
		err = syscall.ENOTCONN // Linux returns EPIPE for both
	}
	if s.written.op != nil {
		s.written = cursor{}
	}
	op.Err = err
	return true
}

// read executes api.KindRead if there are bytes, an error, or the end of the stream.
func (s *socket) read(op *api.Op) (done bool) {
	switch {
	case s.listening:
		op.Err = syscall.ENOTCONN
		return true
	case op.Batch != nil:
		return s.readBatch(op)
	case !s.network.Stream():
		return s.readDatagram(op)
	case op.WaitOnly:
		s.readable = s.shut&api.ShutRead != 0 || isReadable(s.fd)
		return s.readable
	}
	m := &s.work.msg
	size := m.fill(s.work.buffersOf(op, op.Max), 0, math.MaxInt)
	if size == 0 {
		return true // Linux returns 0, which would look like the end of the stream
	}
	n, err := m.read(s.fd)
	switch {
	case err == unix.EAGAIN:
		op.EOF = s.shut&api.ShutRead != 0
		s.readable = op.EOF
		return op.EOF
	case err != nil:
		op.Err = err
	case n > 0:
		s.readable = n == size || s.more
		op.N = n
		s.deliver(op)
	case s.hasConnected():
		op.EOF = true
	default: // a stream that was never connected has no end
		op.Err = syscall.ENOTCONN
	}
	return true
}
