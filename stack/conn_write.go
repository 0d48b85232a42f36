package stack

import (
	"cmp"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/draining"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// The writes of a connection.
//
// A small segment costs as much as a GSO packet. So the writes of one connection that are posted for the same turn, or that
// have waited for room, are coalesced into one. A write waits at most for the other tasks of its turn. Each write is complete
// when its own last byte is accepted, in order.
//
// A cork, as Linux's TCP_CORK, would need more state, and a stream stalls if the program does not remove it. The price is that
// on the net API, bytes are sent together for certain only if one Write has them all.

// Writes are coalesced until they have maxCoalescedBytes, which the last one may exceed, or maxCoalescedBuffers. A larger
// write gains nothing: it fills a GSO packet by itself.
const (
	maxCoalescedBytes   = 64 << 10
	maxCoalescedBuffers = 64
)

// writers are the sockets of a core whose writes wait for something else than room in their own buffer.
type writers struct {
	blocked    []*socket     // wait until the backlog of the devices is empty
	coalescing []*connection // wait until the other tasks of the turn have been executed
	coalesce   bool          // the turn has several tasks
	scratch    [][]byte      // memory for a list of buffers
}

// endCoalescing executes the writes that were held.
func (w *writers) endCoalescing() {
	w.coalesce = false
	for i, c := range w.coalescing {
		c.endCoalescing()
		w.coalescing[i] = nil
	}
	w.coalescing = w.coalescing[:0]
}

// serveBlocked serves the sockets that awaitsBacklog has stopped, until one has filled the backlog again. That one then waits
// behind the others.
func (w *writers) serveBlocked(ls links) {
	for len(w.blocked) > 0 && !ls.isCongested() {
		s := w.blocked[0]
		w.blocked[0], w.blocked = nil, w.blocked[1:]
		s.blocked = false
		s.serve()
	}
}

// writing is the progress of the first write of a connection. It is kept while the write waits for room, so that each of
// the op's buffers is visited once.
type writing struct {
	op   *api.Op
	rest opbuf.Source
}

func (c *connection) executeWrite(op *api.Op) {
	switch s, w := c.s, &c.s.e.writers; {
	case c.finPending:
		c.afterFin.Push(op)
	case w.coalesce && c.connected:
		if s.writes.Push(op); !c.coalescing {
			c.coalescing, w.coalescing = true, append(w.coalescing, c)
		}
	case s.writes.Len() == 0 && c.write(op):
		c.completeWrite(op)
	default:
		s.writes.Push(op)
	}
}

// write executes a write as far as there is room. It returns false if the op has to wait for more.
func (c *connection) write(op *api.Op) (done bool) {
	if c.s.awaitsBacklog() {
		return false
	}
	rest := c.restOf(op)
	for first := true; op.Err == nil && (first || rest.Len() > 0); first = false {
		var n int
		n, op.Err = c.stream.WriteFrom(*rest)
		c.advance(op, n)
		if op.Err == nil && n == 0 && (rest.Len() > 0 || !c.connected) { // an empty write needs no room
			return false
		}
	}
	c.writing = writing{}
	return true
}

// restOf returns the bytes that the first write has left.
func (c *connection) restOf(op *api.Op) *opbuf.Source {
	if c.writing.op != op {
		c.writing = writing{op, opbuf.NewSource(op.Bufs)}
	}
	return &c.writing.rest
}

// advance records that the stream has accepted n more bytes of the first write.
func (c *connection) advance(op *api.Op, n int) {
	c.writing.rest.Advance(n)
	if op.N += n; c.ackedWrites != nil {
		c.ackedWrites.accepted += int64(n)
	}
}

// endCoalescing executes the held writes. Any other op on the socket, except a read, calls it first.
func (c *connection) endCoalescing() {
	if c.coalescing {
		c.coalescing = false
		c.progressWrites()
	}
}

// progressWrites executes waiting writes in order until one has to wait again.
func (c *connection) progressWrites() {
	for s := c.s; s.writes.Len() > 0 && !s.closed; {
		if c.writeCoalesced() {
			continue
		}
		if !c.write(s.writes.Front()) {
			return
		}
		c.completeWrite(s.writes.Pop())
	}
}

// writeCoalesced gives the bytes of the first waiting writes to the stream in one call. If it returns false it has done
// nothing, and the caller has to execute the first write by itself: no other write can be joined to it, a device is congested,
// or no byte was accepted.
func (c *connection) writeCoalesced() bool {
	s, w := c.s, &c.s.e.writers
	if s.writes.Len() < 2 || s.e.links.isCongested() {
		return false
	}
	bufs, count := c.collectWrites(w.scratch[:0])
	defer clear(bufs)
	if w.scratch = bufs; count < 2 {
		return false
	}
	written, _ := c.stream.WriteFrom(opbuf.NewSource(bufs))
	for n := written; n > 0; {
		op := s.writes.Front()
		k := min(n, c.restOf(op).Len())
		c.advance(op, k)
		if n -= k; c.writing.rest.Len() == 0 {
			c.writing = writing{}
			c.completeWrite(s.writes.Pop())
		}
	}
	return written > 0
}

// collectWrites appends the bytes that the first waiting writes have left to bufs, and counts these writes.
func (c *connection) collectWrites(bufs [][]byte) (all [][]byte, count int) {
	size := 0
	for op := range c.s.writes.All() {
		var rest opbuf.Source
		if c.writing.op == op {
			rest = c.writing.rest
		} else if len(op.Bufs) <= maxCoalescedBuffers {
			rest = opbuf.NewSource(op.Bufs)
		}
		if rest.Len() == 0 || len(bufs)+rest.Buffers() > maxCoalescedBuffers || size >= maxCoalescedBytes {
			break
		}
		bufs, size, count = rest.AppendTo(bufs), size+rest.Len(), count+1
	}
	return bufs, count
}

// hasWrites reports whether writes wait for room.
func (c *connection) hasWrites() bool {
	return c.connected && c.s.failure == nil && c.s.writes.Len() > 0
}

// isWriting reports whether writes wait for room, or for their ACK.
func (c *connection) isWriting() bool {
	return c.hasWrites() || c.ackedWrites != nil && c.ackedWrites.waiting.Len() > 0
}

// ackedWrites are the writes of a connection that are complete when the peer has acknowledged them: api.Acked.
type ackedWrites struct {
	accepted int64 // bytes that the stream has accepted
	// waiting are the writes whose bytes are accepted. Each completes when the first op.Mark bytes of the stream are acknowledged.
	waiting api.OpList
}

func (c *connection) setCompletion(o api.PushCompletion) error {
	switch state := c.state(); {
	case !c.s.e.mode.acked:
		return syscall.ENOPROTOOPT
	case o > api.Acked:
		return syscall.EINVAL
	case state != tcp.StateInitial && state != tcp.StateBound:
		return syscall.EISCONN
	case o == api.Accepted:
		c.ackedWrites = nil
	default:
		c.ackedWrites = new(ackedWrites)
	}
	return nil
}

// completeWrite completes a write whose bytes are accepted, or lets it wait for their ACK. A failed write waits for the writes
// before it too, because pushes complete in order.
func (c *connection) completeWrite(op *api.Op) {
	c.idleAfter(draining.IdleAfterWrite)
	if c.ackedWrites == nil {
		op.Complete()
		return
	}
	op.Mark = c.ackedWrites.accepted
	c.ackedWrites.waiting.Push(op)
	c.completeAcked()
}

// completeAcked completes the writes whose bytes are acknowledged, and all writes if the connection has failed.
func (c *connection) completeAcked() {
	l := c.ackedWrites
	if l == nil || l.waiting.Len() == 0 {
		return
	}
	for acked := c.stream.Acked(); l.waiting.Len() > 0 && l.waiting.Front().Mark <= acked; {
		l.waiting.Pop().Complete()
	}
	if l.waiting.Len() > 0 && c.state() == tcp.StateError {
		_, err := c.stream.WriteFrom(opbuf.Source{}) // returns why the connection has failed
		if err == nil || err == syscall.EPIPE {
			err = syscall.ECONNRESET
		}
		l.fail(err)
	}
}

// fail completes the waiting writes with err. Writes that have failed already keep their error. l may be nil.
func (l *ackedWrites) fail(err error) {
	for l != nil && l.waiting.Len() > 0 {
		op := l.waiting.Pop()
		finish(op, cmp.Or(op.Err, err))
	}
}
