package stack

import (
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/direct"
	"github.com/ringtail-net/ringtail/internal/draining"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
)

// A read, or a write that can finish, is executed by its caller, under the lock of the turn but without the turn's other work.

var _ direct.Stream = (*socket)(nil)

// enter locks the turn for a call on an open socket. It returns false if another goroutine is in a turn, or if other work
// comes first.
func (s *socket) enter() bool {
	h := s.h
	if h.mailbox.count.Load() > 0 || !h.turn.TryLock() {
		return false
	}
	if s.closed || s.failure != nil || s.linger.op != nil || h.due.has(dueSockets) {
		h.leave()
		return false
	}
	return true
}

// leave unlocks the turn. It then does the work that the call has made, or that others have left to it meanwhile.
func (h *Host) leave() {
	now := h.clock.Unfreeze()
	h.turn.Unlock()
	if h.hasUrgentWork() || now != 0 && h.clock.Next() <= now {
		h.runPending()
	}
}

// Write implements direct.Stream.
func (s *socket) Write(p []byte, when direct.When) bool {
	if !s.enter() {
		return false
	}
	ok := s.writeAtOnce(p, nil, len(p), when)
	s.h.leave()
	return ok
}

// writeAtOnce writes the n bytes of p and more if the socket has a flow that takes them all now. It sends them, or leaves
// them for later.
func (s *socket) writeAtOnce(p []byte, more [][]byte, n int, when direct.When) bool {
	f, h := s.flow, s.h
	if f == nil || n == 0 || f.State() > tcpconn.CloseWait || f.blocked || s.finPending || s.writes.Len() > 0 || s.ackedWrites != nil ||
		n > f.MSS() && h.hasBacklog.Load() {
		return false
	}
	if f.followLevel(); n > f.WriteRoom() {
		return false
	}
	now := h.clock.Freeze()
	f.Append(p, now)
	for _, b := range more {
		f.Append(b, now)
	}
	s.idleAt = now + int64(draining.IdleAfterWrite)
	if when != direct.Now && h.deferWrite(when, now) {
		f.countMemory()
		f.markChanged()
		return true
	}
	f.transmit(tcpconn.AckNow)
	waits := f.path.Bridge() == nil || f.path.Bridge().SendFrames() // first, because the peer waits for it
	f.countMemory()
	if f.endStep(); h.flows.owed == 0 {
		reset(&h.deferred.acks) // the segment of this write has carried the last delayed acknowledgement
	}
	if waits || f.blocked || h.deferred.writes.Load() {
		h.flush()
	}
	return true
}

// Read implements direct.Stream.
func (s *socket) Read(p []byte) int {
	n, ok := s.readAtOnce(p, false)
	if n == 0 && ok && s.h.spin() {
		n, _ = s.readAtOnce(p, true)
	}
	return n
}

// readAtOnce reads stored bytes, or those of a turn that it runs. ok is false if the read needs an op.
func (s *socket) readAtOnce(p []byte, arrived bool) (n int, ok bool) {
	h, r := s.h, &s.h.flows.callersRead
	if !s.enter() {
		return 0, false
	}
	r.memory, r.n = p, 0
	if ok = s.beginRead(r); ok && r.n == 0 {
		h.receiveFirst(arrived)
		s.flow.setReader(nil)
	}
	n, r.memory = r.n, nil
	h.leave()
	return n, ok
}

// A callersRead is the reader of a goroutine that holds the turn.
type callersRead struct {
	memory []byte
	n      int
}

func (r *callersRead) Alloc(int) []byte { return r.memory }
func (r *callersRead) Filled(n int)     { r.n = n }
func (r *callersRead) Op() any          { return nil }

// Pop implements direct.Stream. It does not receive while an acknowledgement is delayed: the turn would send it, and the
// answer may follow the pop.
func (s *socket) Pop(r direct.Reader, when direct.When) bool {
	if !s.enter() {
		return false
	}
	ok := s.beginRead(r)
	if ok && when == direct.Now && s.flow.reader != nil && !s.h.deferred.acks.Load() {
		s.h.receiveFirst(false)
	}
	s.h.leave()
	return ok
}

// beginRead gives r the stored bytes, or makes it the flow's reader. It returns false if other reads wait, or if the
// stream has ended.
func (s *socket) beginRead(r direct.Reader) bool {
	f := s.flow
	switch {
	case f == nil || f.reader != nil || s.reads.Len() > 0 || s.shut&api.ShutRead != 0:
		return false
	case !f.IsReadable():
		f.setReader(r)
	case f.Unread() == 0:
		return false
	default:
		s.h.clock.Freeze()
		f.setReader(r)
		f.room = r.Alloc(f.Unread())
		f.completeRead()
		f.endReadAtOnce()
	}
	return true
}

// endReadAtOnce follows a read outside of a turn.
func (f *flow) endReadAtOnce() {
	if f.AckNeed() >= tcpconn.AckSoon {
		f.fs.h.flush() // the window has opened
	}
}

// tryDirect executes the op of a read or a write without a turn. A read for which there are no bytes yet joins the reads
// that wait, which also counts as executed. If tryDirect returns false it has done nothing, except that the first datagrams
// of a batch may have been sent.
func (h *Host) tryDirect(op *api.Op) bool {
	if op.Kind != api.KindRead && op.Kind != api.KindWrite {
		return false
	}
	s, ok := op.Sock.(*socket)
	if !ok || s.h != h || !s.enter() {
		return false
	}
	switch f := s.flow; {
	case !s.network.Stream():
		ok = s.tryFastDatagrams(op)
	case f == nil || op.Addr.IsValid() || op.Batch != nil:
		ok = false
	case op.Kind == api.KindRead:
		if s.endReader(); f.IsReadable() {
			h.clock.Freeze()
		}
		if s.reads.Len() > 0 || !f.read(op) {
			s.reads.Push(op)
			break
		}
		op.Complete()
		f.endReadAtOnce()
	default:
		n := opbuf.Len(op.Bufs)
		if ok = s.writeAtOnce(nil, op.Bufs, n, direct.Now); ok {
			op.N = n
			op.Complete()
		}
	}
	h.leave()
	return ok
}
