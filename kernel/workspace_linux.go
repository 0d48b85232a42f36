package kernel

import (
	"sync"

	"github.com/ringtail-net/ringtail/api"
)

// A workspace is the memory that a socket needs only while it is locked. It is too large for each
// socket to own one.
type workspace struct {
	done    api.OpList // the ops that have ended since the socket was locked
	one     [1][]byte
	msg     message
	scratch [64 << 10]byte // for reads without buffers; the longest datagram fits
}

var workspaces = sync.Pool{New: func() any { return new(workspace) }}

// buffersOf returns the buffers of a read. For a read without buffers they are the
// workspace's own buffer, cut to limit bytes. A limit of zero is none.
func (w *workspace) buffersOf(op *api.Op, limit int) [][]byte {
	if op.Bufs != nil || op.Alloc == nil {
		return op.Bufs
	}
	w.one[0] = w.scratch[:]
	if limit > 0 && limit < len(w.scratch) {
		w.one[0] = w.scratch[:limit]
	}
	return w.one[:]
}

// deliver copies op.N bytes from the workspace's buffer into buffers from op.Alloc. It does
// nothing if the read had buffers of its own.
func (s *socket) deliver(op *api.Op) {
	if op.Bufs != nil || op.N == 0 {
		return
	}
	s.t.mu.Lock() // api.Request.Alloc may rely on the transport's lock
	bufs := op.Alloc(op, op.N)
	s.t.mu.Unlock()
	p := s.work.scratch[:op.N]
	for _, b := range bufs {
		p = p[copy(b, p):]
	}
}

// concat copies the buffers of a datagram into the workspace's own buffer. If the datagram is
// too long, the copy is cut, but still too long to be sent.
func (w *workspace) concat(bufs [][]byte) [][]byte {
	n := 0
	for _, b := range bufs {
		n += copy(w.scratch[n:], b)
	}
	w.one[0] = w.scratch[:n]
	return w.one[:]
}
