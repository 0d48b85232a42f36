package stack

import (
	"runtime"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/direct"
	"github.com/ringtail-net/ringtail/internal/draining"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
)

// A read, or a write that can finish, is executed by its caller, under the lock of the turn but without the turn's other work.

var _ direct.Stream = (*socket)(nil)

// enter locks the turn for a call on an open socket. It returns false if another goroutine is in a turn, or if other work
// comes first.
func (s *socket) enter() bool {
	e := s.e
	if e.mailbox.count.Load() > 0 || !e.turn.TryLock() {
		return false
	}
	if s.closed || s.failure != nil || s.conn.linger.op != nil || e.due.has(dueSockets) {
		e.leave()
		return false
	}
	return true
}

// leave unlocks the turn. It then does the work that the call has made, or that others have left to it meanwhile.
func (e *engine) leave() {
	now := e.clock.Unfreeze()
	e.turn.Unlock()
	if e.hasUrgentWork() || now != 0 && e.clock.Next() <= now {
		e.runPending()
	}
}

// Write implements direct.Stream.
func (s *socket) Write(p []byte, when direct.When) bool {
	if !s.enter() {
		return false
	}
	ok := s.writeAtOnce(p, nil, len(p), when)
	s.e.leave()
	return ok
}

// writeAtOnce writes the n bytes of p and more if the socket has a flow that takes them all now. It sends them, or leaves
// them for later.
func (s *socket) writeAtOnce(p []byte, more [][]byte, n int, when direct.When) bool {
	f, c, e := s.flow, &s.conn, s.e
	if f == nil || n == 0 || c.finPending || s.writes.Len() > 0 || c.ackedWrites != nil || !f.HasRoom(n, e.hasBacklog.Load()) {
		return false
	}
	now := e.clock.Freeze()
	f.Append(p, now)
	for _, b := range more {
		f.Append(b, now)
	}
	c.idleAt = now + int64(draining.IdleAfterWrite)
	if when != direct.Now && e.deferred.deferWrite(when, now) {
		f.SendLater()
		return true
	}
	waits := f.SendNow()
	if !e.flows.OwesAcks() {
		reset(&e.deferred.acks) // the segment of this write has carried the last delayed ACK
	}
	if waits || e.deferred.writes.Load() {
		e.flush()
	}
	return true
}

// Core implements direct.Stream.
func (s *socket) Core() int { return s.e.index }

// Read implements direct.Stream.
func (s *socket) Read(p []byte) int {
	n, ok := s.readAtOnce(p, false)
	if n == 0 && ok && s.e.spin() {
		n, _ = s.readAtOnce(p, true)
	}
	return n
}

// readAtOnce reads stored bytes, or those of a turn that it runs. ok is false if the read needs an op.
func (s *socket) readAtOnce(p []byte, arrived bool) (n int, ok bool) {
	e, r := s.e, &s.e.sockets.callersRead
	if !s.enter() {
		return 0, false
	}
	r.memory, r.n = p, 0
	if ok = s.beginRead(r); ok && r.n == 0 {
		e.receiveFirst(arrived)
		s.conn.endReader()
	}
	n, r.memory = r.n, nil
	e.leave()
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
	if ok && when == direct.Now && s.flow.HasReader() && !s.e.deferred.acks.Load() {
		s.e.receiveFirst(false)
	}
	s.e.leave()
	return ok
}

// beginRead gives r the stored bytes, or makes it the flow's reader. It returns false if other reads wait, or if the
// stream has ended.
func (s *socket) beginRead(r direct.Reader) bool {
	f := s.flow
	if f == nil || s.reads.Len() > 0 || s.conn.shut&api.ShutRead != 0 || !f.BeginRead(r) {
		return false
	}
	if !f.HasReader() && f.OwesWindowUpdate() {
		s.e.flush()
	}
	return true
}

// tryDirect executes the op of a read or a write without a turn. A read for which there are no bytes yet joins the reads
// that wait, which also counts as executed. If tryDirect returns false it has done nothing, except that the first datagrams
// of a batch may have been sent. when is Soon for an op that is posted, and Now otherwise.
func (e *engine) tryDirect(op *api.Op, when direct.When) bool {
	if op.Kind != api.KindRead && op.Kind != api.KindWrite {
		return false
	}
	s, ok := op.Sock.(*socket)
	if !ok || s.e != e || !s.enter() {
		return false
	}
	switch f := s.flow; {
	case !s.network.Stream():
		d, isDatagram := s.kind.(*datagram)
		ok = isDatagram && d.tryDirect(op, when)
	case f == nil || op.Addr.IsValid() || op.Batch != nil || op.Kind == api.KindWrite && when != direct.Now:
		ok = false
	case op.Kind == api.KindRead:
		if s.conn.endReader(); f.IsReadable() {
			e.clock.Freeze()
		}
		if s.reads.Len() > 0 || !s.conn.read(op) {
			s.reads.Push(op)
			break
		}
		if op.Complete(); f.OwesWindowUpdate() {
			e.flush()
		}
	default:
		n := opbuf.Len(op.Bufs)
		if ok = s.writeAtOnce(nil, op.Bufs, n, direct.Now); ok {
			op.N = n
			op.Complete()
		}
	}
	if ok && when == direct.Now && s.network.Stream() && e.deferred.writes.Load() {
		e.due.add(dueWrites) // no further op follows
	}
	e.leave()
	return ok
}

// executeAtOnce executes an op of a TCP socket that could be posted, other than a read or a write. Its caller goes on without a
// wait, and only its segments are deferred, like those of a write. If executeAtOnce returns false it has done nothing.
func (e *engine) executeAtOnce(op *api.Op) bool {
	s, ok := op.Sock.(*socket)
	if !ok || s.e != e || !s.network.Stream() || op.Kind == api.KindRead || op.Kind == api.KindWrite || !e.deferred.allowed.Load() || !s.enter() {
		return false
	}
	now, ok := e.clock.Freeze(), e.mode.ownTCP && !e.closing // gVisor's TCP has to settle
	if ok {
		if s.execute(op); !e.deferred.deferWrite(direct.Soon, now) {
			e.due.add(dueWrites)
		}
	}
	e.leave()
	return ok
}

// submitCancel cancels an op. For a read it runs no turn, which would send all that other goroutines have deferred: net/http
// cancels a read after each request.
func (e *engine) submitCancel(t api.Ticket, cause error) {
	if e.mailbox.count.Load() > 0 || !e.turn.TryLock() {
		e.postAndRun(task{cancel: t, cause: cause})
		return
	}
	if wasRead := e.cancel(t, cause); !wasRead {
		e.due.add(dueWrites) // a FIN or a close may have waited for the op
	}
	e.leave()
}

// A goroutine that would wait for packets first tries to receive them. If that succeeds, it has needed no op, no waiter
// and no election of a leader.

type firstReceiver struct{ e *engine }

// Receive implements direct.Transport.
func (r firstReceiver) Receive() {
	if r.e.waiting.receivesFirst && !r.receive(false) && r.e.spin() {
		r.receive(true)
	}
}

// receive returns true if a segment has come, or if another goroutine is in a turn and may receive it.
func (r firstReceiver) receive(arrived bool) bool {
	if !r.e.turn.TryLock() {
		return true
	}
	defer r.e.leave()
	return r.e.receiveFirst(arrived)
}

// receiveFirst runs a turn, and reports whether a segment has come. If none has, the next calls do nothing, unless their
// caller knows that a frame has arrived. The caller holds the turn.
func (e *engine) receiveFirst(arrived bool) bool {
	if !e.waiting.receivesFirst || e.closed || !arrived && !e.waiting.firstTurns.Try() || !e.waiting.group.Touch() {
		return false
	}
	before := e.flows.PacketsIn()
	e.runTurn(beforeWait)
	came := e.flows.PacketsIn() != before
	if !arrived {
		e.waiting.firstTurns.End(came)
	}
	return came
}

// maxSpins is how often spin polls. Over memif that lasts longer than a peer needs to answer.
const maxSpins = 100

// spin polls a device that asks for no pause between polls, and reports whether a frame has arrived. It gives up if the
// host has other work, or a leader.
func (e *engine) spin() (arrived bool) {
	return e.waiting.looker != nil && e.waiting.group.Poll(e.look)
}

func (e *engine) look() bool {
	for i := 0; i < maxSpins && !e.hasWork() && !e.deferred.needsTurn() && e.waiting.looking.TryLock(); i++ {
		ready, pause := e.waiting.looker.Look()
		if e.waiting.looking.Unlock(); ready || pause > 0 {
			return ready
		}
		if i == 0 && e.waiting.blocker == nil {
			runtime.Gosched() // before the answer can arrive, so that the yield does not delay it
		}
	}
	return false
}

// onlyLooker returns the queue of a host that has only one, if that has to be polled. Otherwise it returns nil.
func onlyLooker(devices []hal.Device) hal.Looker {
	if len(devices) != 1 || devices[0].Info().Queues != 1 {
		return nil
	}
	rx, _, _ := devices[0].Queue(0)
	if _, notifies := hal.As[hal.Notifier](rx); notifies {
		return nil
	}
	l, _ := hal.As[hal.Looker](rx)
	return l
}
