package stack

import (
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
)

// Coalescing of small writes.
//
// gVisor makes at least one segment of every Write, and a small segment costs as much as
// a GSO packet. So the writes of one stream that are posted for the same turn, or that
// have waited for room, are executed as one Write. A write waits at most for the other
// tasks of its turn. Without other tasks it is executed at once. The peer receives the same stream. Each write is
// complete when its own last byte is accepted, in order.
//
// A cork, as Linux's TCP_CORK, would need more state, and a stream stalls if the program does not remove it. The price: on
// the net API, bytes are sent together for certain only if one Write has them all.

// Writes are coalesced until they have maxCoalescedBytes, which the last one may exceed,
// or maxCoalescedBuffers. A larger write gains nothing: it fills a GSO packet by itself.
const (
	maxCoalescedBytes   = 64 << 10
	maxCoalescedBuffers = 64
)

// coalesce holds a write until the tasks of this turn have been executed, and reports
// whether it does. Any other op on the socket, except a read, executes the held writes
// first.
func (s *socket) coalesce(op *api.Op) bool {
	if !s.h.coalesceWrites || !s.connected || !s.network.Stream() {
		return false
	}
	s.writes.Push(op)
	if !s.coalescing {
		s.coalescing = true
		s.h.coalescing = append(s.h.coalescing, s)
	}
	return true
}

// endCoalescing executes the held writes.
func (s *socket) endCoalescing() {
	if s.coalescing {
		s.coalescing = false
		s.progressWrites()
	}
}

// progressWrites executes waiting writes in order until one has to wait again.
func (s *socket) progressWrites() {
	for op := s.writes.Front(); op != nil && !s.closed; op = s.writes.Front() {
		if s.writeCoalesced() {
			continue
		}
		if !s.write(op) {
			return
		}
		s.writes.Pop()
		s.complete(op)
	}
}

// writeCoalesced gives the bytes of the first waiting writes to the flow, or to gVisor, in one call.
// If it returns false it has done nothing, and the caller has to execute the first write
// by itself: no other write can be joined to it, a device is congested, or no byte was
// accepted.
func (s *socket) writeCoalesced() bool {
	if s.writes.Len() < 2 || !s.network.Stream() || s.h.isCongested() {
		return false
	}
	h := s.h
	all, count := s.collectWrites(h.scratch[:0])
	if count < 2 {
		return false
	}
	h.scratch = all[:0]
	n, _ := s.writeStream(opbuf.NewSource(all))
	clear(all)
	s.advanceWrites(n, count)
	return n > 0
}

// collectWrites returns the bytes that the first waiting writes have left to send, and the
// number of these writes. It uses the memory of bufs.
func (s *socket) collectWrites(bufs [][]byte) (all [][]byte, count int) {
	size := 0
	for op := range s.writes.All() {
		rest := opbuf.Source{}
		if s.writing.op == op {
			rest = s.writing.rest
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

// advanceWrites distributes the n bytes that the flow or gVisor has accepted over the coalesced
// writes, in order, and completes those whose bytes are all accepted.
func (s *socket) advanceWrites(n, count int) {
	for ; n > 0 && count > 0; count-- {
		op := s.writes.Front()
		if s.writing.op != op {
			s.writing = writing{op, opbuf.NewSource(op.Bufs)}
		}
		k := min(n, s.writing.rest.Len())
		s.writing.rest.Advance(k)
		op.N += k
		n -= k
		if s.ackedWrites != nil {
			s.countAccepted(k)
		}
		if s.writing.rest.Len() > 0 {
			return
		}
		s.writing = writing{}
		s.writes.Pop()
		s.complete(op)
	}
}
