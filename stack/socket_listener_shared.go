package stack

import (
	"reflect"
	"slices"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/loop"
)

// A sharedListener is a listener or an interceptor of TCP that has a copy on each other core. Its accepts wait in one
// list, and the sockets that may have a connection take them in turns. If a core has no copy, because the port is not
// reusable or the copy is not made yet, its SYNs are passed to the others.
type sharedListener struct {
	original *socket   // the program's
	copies   []*socket // by core; each core uses its own, within its turn

	// The lock socketTable.accepting of the original's core guards these.
	accepts waitList
	ready   []*listener // may have a connection; the first one takes the next accept
}

func (l *sharedListener) lock()   { l.original.e.sockets.accepting.Lock() }
func (l *sharedListener) unlock() { l.original.e.sockets.accepting.Unlock() }

// isCopy reports whether the socket is one that the program does not have.
func (u *unconnected) isCopy() bool { return u.shared != nil && u.shared.original != u.s }

// finishAndShare completes a listen or an option. If the socket is one for all cores, its copies do the same.
func (u *unconnected) finishAndShare(op *api.Op, err error) {
	if err == nil && u.forAllCores {
		u.share(op.Request)
	}
	finish(op, err)
}

func (u *unconnected) share(r api.Request) {
	s := u.s
	if r.Kind == api.KindOption {
		u.options = append(slices.DeleteFunc(u.options, func(o api.Option) bool { return reflect.TypeOf(o) == reflect.TypeOf(r.Opt) }), r.Opt)
	}
	if l := u.shared; l != nil {
		s.e.onOtherCores(func(e *engine) { executeNow(e, l.copies[e.index], r) })
		return
	}
	if !s.isListening() {
		return
	}
	l := &sharedListener{original: s, copies: make([]*socket, len(s.e.all))}
	u.shared, l.accepts.count = l, &s.e.sockets.sharedAccepts
	var steps []api.Request
	for _, o := range u.options {
		steps = append(steps, api.Request{Kind: api.KindOption, Opt: o})
	}
	if r.Kind == api.KindListen {
		steps = append(steps, api.Request{Kind: api.KindBind, Addr: s.name(u.localAddress())}, r)
	}
	original := s.kind
	s.e.onOtherCores(func(e *engine) { l.addCopy(e, steps, original) })
}

// addCopy makes a socket on a core by the steps that have made the original, which has the given kind.
func (l *sharedListener) addCopy(e *engine, steps []api.Request, original kind) {
	s, _ := executeNow(e, nil, api.Request{Kind: api.KindSocket, Network: l.original.network}).NewSock.(*socket)
	if s == nil {
		return
	}
	s.kind.(*unconnected).shared = l
	e.sockets.copies++
	for _, r := range steps {
		if executeNow(e, s, r).Err != nil {
			executeNow(e, s, api.Request{Kind: api.KindClose})
			return
		}
	}
	if in, ok := s.kind.(*interceptor); ok {
		in.requests.ShareBacklog(original.(*interceptor).requests)
	}
	l.copies[e.index] = s
}

// executeNow executes a request that never waits, within the turn of e. If there is no socket for it, it fails.
func executeNow(e *engine, s *socket, r api.Request) api.Result {
	op := &api.Op{Request: r, Done: func(*api.Op) {}}
	if s != nil {
		op.Sock = s
	}
	e.execute(&loop.Task{Op: op})
	return op.Result
}

// accept executes api.KindAccept, within the turn of the original.
func (l *sharedListener) accept(original *listener, op *api.Op) {
	l.lock()
	l.accepts.Push(op)
	l.unlock()
	l.serve(original)
}

// serve is called within the turn of one of the listeners when that may have connections, or is closed.
func (l *sharedListener) serve(own *listener) {
	l.lock()
	if at := slices.Index(l.ready, own); at < 0 && !own.s.closed {
		l.ready = append(l.ready, own)
	} else if at >= 0 && own.s.closed {
		l.ready = slices.Delete(l.ready, at, at+1)
	}
	var next *socket
	for l.accepts.Len() > 0 && len(l.ready) > 0 && next == nil {
		if l.ready[0] != own {
			next = l.ready[0].s
		} else if l.ready = slices.Delete(l.ready, 0, 1); own.take(l.accepts.Front()) {
			l.accepts.Pop().Complete()
			l.ready = append(l.ready, own)
		}
	}
	l.unlock()
	if next != nil {
		next.wake()
		next.e.loop.RunPending()
	}
}

// failShared ends the accepts that wait for all cores, if the listener is the original.
func (l *listener) failShared(err error) {
	if shared := l.shared; shared != nil && !l.isCopy() {
		shared.lock()
		defer shared.unlock()
		shared.accepts.fail(err)
	}
}

// cancelSharedAccept cancels an accept of a shared listener of e, and reports whether the ticket is of one, or is void. Other
// cores complete such ops, so the turn does not keep their tickets valid.
func cancelSharedAccept(e *engine, t api.Ticket, cause error) (done bool) {
	e.sockets.accepting.Lock()
	defer e.sockets.accepting.Unlock()
	op := t.Op()
	if op == nil {
		return true
	}
	if s, ok := op.Sock.(*socket); ok && s.e == e {
		if l := s.listener(); l != nil && l.shared != nil && l.shared.accepts.Remove(op) {
			finish(op, cause)
			return true
		}
	}
	return false
}

// finishUnshared closes the copies of a listener that has ended, and then completes op with err. So the port is free when
// the op is done.
func (l *listener) finishUnshared(op *api.Op, err error) {
	if l.shared == nil || l.isCopy() {
		finish(op, err)
		return
	}
	own, shared, left := l.s.e, l.shared, len(l.s.e.all)-1
	l.shared = nil
	own.onOtherCores(func(e *engine) {
		if c := shared.copies[e.index]; c != nil && !c.closed {
			c.kind.close()
		}
		own.loop.Submit(loop.Task{Do: func() {
			if left--; left == 0 {
				finish(op, err)
			}
		}})
	})
}
