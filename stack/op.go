package stack

import (
	"math"
	"net"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/draining"
)

// finish completes an op with an error, or nil. A write that was executed completes by
// [socket.complete] instead, because it may have to wait for its acknowledgement.
func finish(op *api.Op, err error) {
	op.Err = err
	op.Complete()
}

// execute runs a task within the turn.
func (h *Host) execute(t *task) {
	switch {
	case t.do != nil:
		t.do()
	case t.op == nil:
		h.cancel(t.cancel, t.cause)
	case h.closing:
		finish(t.op, net.ErrClosed)
	case t.op.Kind == api.KindSocket:
		h.open(t.op)
	default:
		s, ok := t.op.Sock.(*socket)
		if !ok || s.h != h || s.closed || s.linger.op != nil {
			finish(t.op, net.ErrClosed)
			return
		}
		s.execute(t.op)
	}
}

// cancel ends an op that waits. A valid ticket names an op that is not complete. Ops are
// completed under the lock of the turn only, except for shared accepts. So no other goroutine
// completes this one while cancel runs.
func (h *Host) cancel(t api.Ticket, cause error) {
	if h.core != nil && h.cancelAccept(t, cause) {
		return
	}
	op := t.Op()
	if op == nil {
		return
	}
	s, ok := op.Sock.(*socket)
	if !ok || s.h != h {
		return
	}
	if s.linger.op == op {
		s.endLinger(cause)
		return
	}
	s.endReader()
	s.endCoalescing() // executes the writes that were submitted before the cancel: the op may be complete then
	if op = t.Op(); op == nil {
		return
	}
	if s.ackedWrites.remove(op) {
		finish(op, cause)
		return
	}
	for _, l := range s.lists() {
		if l.Remove(op) {
			if s.writing.op == op {
				s.writing = writing{}
			}
			finish(op, cause)
			s.endWrites()
			return
		}
	}
}

func (s *socket) execute(op *api.Op) {
	if s.failure != nil && op.Kind != api.KindClose {
		finish(op, s.failure)
		return
	}
	if op.Addr.IsValid() && !hasFamily(s.network, op.Addr.Addr()) {
		finish(op, syscall.EAFNOSUPPORT) // gVisor returns several errors for it, or none
		return
	}
	if op.Batch != nil && s.network.Stream() {
		finish(op, syscall.EOPNOTSUPP)
		return
	}
	if s.request != nil {
		s.request.execute(op)
		return
	}
	if s.interceptor != nil && !s.interceptor.supports(op.Kind) {
		finish(op, syscall.ENOTCONN)
		return
	}
	s.updateConnected() // the handshake may have ended since the socket was served
	if op.Kind != api.KindWrite && op.Kind != api.KindRead {
		s.endCoalescing()
	}
	switch op.Kind {
	case api.KindRead:
		s.endReader()
		s.start(&s.reads, op, s.read)
	case api.KindWrite:
		if s.finPending {
			s.afterFin.Push(op)
		} else if !s.coalesce(op) {
			s.start(&s.writes, op, s.write)
		}
	case api.KindAccept:
		if l := s.sharedListener(); l != nil {
			l.accept(op)
		} else {
			s.start(&s.accepts, op, s.accept)
		}
	case api.KindConnect:
		s.connect(op)
	case api.KindBind:
		s.bind(op)
	case api.KindListen:
		if s.h.drain.begun {
			finish(op, net.ErrClosed)
			return
		}
		// As on Linux, one connection more than the backlog may wait, and so at
		// least one.
		s.finishAndShare(op, s.listen(min(max(op.Backlog, 0), math.MaxInt32-1)+1))
	case api.KindShutdown:
		s.executeShutdown(op)
	case api.KindOption:
		s.finishAndShare(op, s.setOption(op.Opt))
	case api.KindQuery:
		var err error
		op.Opt, err = s.option(op.Opt)
		finish(op, err)
	case api.KindName:
		s.names(op)
		finish(op, nil)
	case api.KindJoin, api.KindLeave:
		finish(op, s.membership(op))
	case api.KindClose:
		s.executeClose(op)
	default:
		finish(op, syscall.EINVAL)
	}
}

// progress tries the ops of a list in order and completes those that are done.
func (s *socket) progress(l *waitList, try func(*api.Op) (done bool)) {
	for op := l.Front(); op != nil && !s.closed; op = l.Front() {
		if !try(op) {
			return
		}
		l.Pop()
		s.complete(op)
	}
}

// complete completes an op. A write may first have to wait for its acknowledgement.
func (s *socket) complete(op *api.Op) {
	if op.Kind == api.KindWrite {
		s.idleAfter(draining.IdleAfterWrite)
		s.completeWrite(op)
		return
	}
	op.Complete()
}

// start tries an op at once if no other op of its list waits. If it cannot be
// completed it is added to the list.
func (s *socket) start(l *waitList, op *api.Op, try func(*api.Op) (done bool)) {
	if l.Len() == 0 && try(op) {
		s.complete(op)
		return
	}
	l.Push(op)
}
