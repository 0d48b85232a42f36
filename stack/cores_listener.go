package stack

import (
	"reflect"
	"slices"

	"github.com/ringtail-net/ringtail/api"
)

// A sharedListener is a listener or an interceptor of TCP that has a copy on each other core. Its accepts wait in one
// list, and the sockets that may have a connection take them in turns. If a core has no copy, because the port is not
// reusable or the copy is not made yet, its SYNs are passed to the others.
type sharedListener struct {
	original *socket   // the program's
	copies   []*socket // by core; each core uses its own, within its turn

	// The lock accepting of the original's core guards these.
	accepts waitList
	ready   []*socket // may have a connection; the first one takes the next accept
}

func (l *sharedListener) lock()   { l.original.h.core.accepting.Lock() }
func (l *sharedListener) unlock() { l.original.h.core.accepting.Unlock() }

// isCopy reports whether s is a socket that the program does not have.
func (s *socket) isCopy() bool { return s.sharedListener() != nil && s.shared.original != s }

func (s *socket) sharedListener() *sharedListener {
	if s.endpointOnly == nil {
		return nil
	}
	return s.shared
}

// finishAndShare completes a listen or an option. If the stream is one for all cores, its copies do the same.
func (s *socket) finishAndShare(op *api.Op, err error) {
	if err == nil && s.endpointOnly != nil && s.forAllCores {
		s.share(op.Request)
	}
	finish(op, err)
}

func (s *socket) share(r api.Request) {
	if r.Kind == api.KindOption {
		s.options = append(slices.DeleteFunc(s.options, func(o api.Option) bool { return reflect.TypeOf(o) == reflect.TypeOf(r.Opt) }), r.Opt)
	}
	if l := s.shared; l != nil {
		s.h.onOtherCores(func(h *Host) { h.executeNow(l.copies[h.core.index], r) })
		return
	}
	if !s.listening() {
		return
	}
	l := &sharedListener{original: s, copies: make([]*socket, len(s.h.core.all))}
	s.shared, l.accepts.count = l, &s.h.sockets.sharedAccepts
	var steps []api.Request
	for _, o := range s.options {
		steps = append(steps, api.Request{Kind: api.KindOption, Opt: o})
	}
	if r.Kind == api.KindListen {
		steps = append(steps, api.Request{Kind: api.KindBind, Addr: s.name(s.localAddress())}, r)
	}
	s.h.onOtherCores(func(h *Host) { l.addCopy(h, steps) })
}

// addCopy makes a socket on a core by the steps that have made the original.
func (l *sharedListener) addCopy(h *Host, steps []api.Request) {
	s, _ := h.executeNow(nil, api.Request{Kind: api.KindSocket, Network: l.original.network}).NewSock.(*socket)
	if s == nil {
		return
	}
	s.shared = l
	h.sockets.copies++
	for _, r := range steps {
		if h.executeNow(s, r).Err != nil {
			h.executeNow(s, api.Request{Kind: api.KindClose})
			return
		}
	}
	if s.interceptor != nil {
		s.interceptor.open = l.original.interceptor.open
	}
	l.copies[h.core.index] = s
}

// executeNow executes a request that never waits. If there is no socket for it, it fails.
func (h *Host) executeNow(s *socket, r api.Request) api.Result {
	op := &api.Op{Request: r, Done: func(*api.Op) {}}
	if s != nil {
		op.Sock = s
	}
	h.execute(&task{op: op})
	return op.Result
}

// accept executes api.KindAccept, within the turn of the original.
func (l *sharedListener) accept(op *api.Op) {
	l.lock()
	l.accepts.Push(op)
	l.unlock()
	l.serve(l.original)
}

// serve is called within the turn of s when that may have connections, or is closed.
func (l *sharedListener) serve(s *socket) {
	l.lock()
	if at := slices.Index(l.ready, s); at < 0 && !s.closed {
		l.ready = append(l.ready, s)
	} else if at >= 0 && s.closed {
		l.ready = slices.Delete(l.ready, at, at+1)
	}
	var next *socket
	for l.accepts.Len() > 0 && len(l.ready) > 0 && next == nil {
		if l.ready[0] != s {
			next = l.ready[0]
		} else if l.ready = slices.Delete(l.ready, 0, 1); s.accept(l.accepts.Front()) {
			l.accepts.Pop().Complete()
			l.ready = append(l.ready, s)
		}
	}
	l.unlock()
	if next != nil {
		next.h.readySockets.add(next)
		next.h.runPending()
	}
}

// fail ends the accepts that wait.
func (l *sharedListener) fail(err error) {
	l.lock()
	defer l.unlock()
	for op := l.accepts.Pop(); op != nil; op = l.accepts.Pop() {
		finish(op, err)
	}
}

// cancelAccept cancels an accept of a shared listener, and reports whether the ticket is of one, or is void. Other cores
// complete such ops, so the turn does not keep them valid.
func (h *Host) cancelAccept(t api.Ticket, cause error) (done bool) {
	h.core.accepting.Lock()
	defer h.core.accepting.Unlock()
	op := t.Op()
	if op == nil {
		return true
	}
	if s, ok := op.Sock.(*socket); ok && s.h == h && s.sharedListener() != nil && s.shared.accepts.Remove(op) {
		finish(op, cause)
		return true
	}
	return false
}

// unshare closes the copies of a listener that has ended, and then completes op with err. So the port is free when the op
// is done.
func (s *socket) unshare(op *api.Op, err error) {
	l, left := s.shared, len(s.h.core.all)-1
	s.shared = nil
	s.h.onOtherCores(func(h *Host) {
		if c := l.copies[h.core.index]; c != nil && !c.closed {
			c.close()
		}
		s.h.postAndRun(task{do: func() {
			if left--; left == 0 {
				finish(op, err)
			}
		}})
	})
}
