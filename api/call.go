package api

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/ringtail-net/ringtail/internal/direct"
)

// A socket is a transport's socket as both APIs use it.
type socket struct {
	lib    *LibOS
	stream direct.Stream // not nil: the handle, whose calls may need no op
	pop    waitingPop
	t      Transport
	handle Socket
	net    Network
	qd     QD                            // 0 in the net API
	seqs   [KindSocket + 1]atomic.Uint64 // ops submitted, by kind

	place node[socket] // in LibOS.sockets until it is closed
}

// addSocket returns the socket of a handle that an op has returned. If Exit has begun, a goroutine
// closes the socket, because addSocket may run within Done. l.mu is held.
func (l *LibOS) addSocket(t Transport, h Socket, n Network) *socket {
	s := l.newSockets.New()
	*s = socket{lib: l, t: t, handle: h, net: n}
	if l.direct != nil && t == l.transport && n.Stream() {
		s.stream, _ = h.(direct.Stream)
	}
	s.place.of = s
	l.sockets.push(&s.place)
	if l.exiting {
		go s.startClose()
	}
	return s
}

// A call is an op in flight, with the goroutine that waits for it. Calls are pooled.
type call struct {
	lib    *LibOS
	t      Transport
	op     Op
	ticket Ticket
	one    [1][]byte // op.Bufs, if that is one slice

	// For an op without a token. The mutex of lib guards these.
	done bool
	w    *waiter

	// stage records whether the op was submitted. cause is the error of a cancel that came before
	// the submission.
	stage         atomic.Uint32
	cause         error
	deadlinePlace node[call] // in deadline.calls

	queueOp queueOp // for the queue API; Conn.WriteTo uses its sga, too
}

// The stages of a call.
const (
	stageNew uint32 = iota
	stageSubmitted
	stageCancelled // to be cancelled right after it is submitted
)

var calls sync.Pool

// newCall returns a call whose op has no socket yet.
func (l *LibOS) newCall(t Transport, kind Kind) *call {
	for {
		if c, ok := l.calls.Get().(*call); ok {
			return c.begin(l, t, kind)
		}
		for range l.adjacent {
			c := new(call)
			c.deadlinePlace.of = c
			l.calls.Put(c)
		}
	}
}

func (c *call) begin(l *LibOS, t Transport, kind Kind) *call {
	c.lib, c.t = l, t
	c.ticket = c.op.Ticket()
	c.op.Kind, c.op.User, c.op.Done = kind, c, callDone
	return c
}

// newTokenCall is newCall for an op with a token. It reuses calls that the LibOS keeps: while l.mu
// is held, that is cheaper than a pool. l.mu is held.
func (l *LibOS) newTokenCall(t Transport, kind Kind) *call {
	k := len(l.spareCalls)
	if k == 0 {
		return l.newCall(t, kind)
	}
	c := l.spareCalls[k-1]
	l.spareCalls = l.spareCalls[:k-1]
	return c.begin(l, t, kind)
}

// freeTokenCall frees a call of newTokenCall, or keeps it for reuse. l.mu is held.
func (l *LibOS) freeTokenCall(c *call) {
	if len(l.spareCalls) >= maxIdle {
		c.free()
		return
	}
	c.reset()
	l.spareCalls = append(l.spareCalls, c)
}

func (s *socket) call(kind Kind) *call { return s.attach(s.lib.newCall(s.t, kind)) }

// attach makes c's op one of s.
func (s *socket) attach(c *call) *call {
	c.op.Network, c.op.Sock, c.op.Seq = s.net, s.handle, s.seqs[c.op.Kind].Add(1)
	if c.op.Kind == KindClose || c.op.Kind == KindShutdown {
		c.op.Whole = s.qd != 0 // in the net API a write that is cut off looks like the end of the stream, as in package net
	}
	return c
}

func (c *call) free() {
	pool := c.lib.calls
	c.reset()
	pool.Put(c)
}

func (c *call) reset() {
	c.op.reset()
	c.lib, c.t, c.ticket = nil, nil, Ticket{}
	c.one[0], c.done, c.w, c.cause = nil, false, nil, nil
	if c.stage.Load() != stageNew {
		c.stage.Store(stageNew)
	}
	c.queueOp = queueOp{}
}

// buffer makes p the op's only buffer.
func (c *call) buffer(p []byte) {
	c.one[0] = p
	c.op.Bufs = c.one[:]
}

// callDone is the Done of ops without a token. It wakes the goroutine that waits for the op.
func callDone(op *Op) {
	c := op.User.(*call)
	l := c.lib
	l.mu.Lock()
	c.done = true
	if c.w != nil {
		c.w.signal()
	}
	l.mu.Unlock()
}

// run submits the op and waits until it is done. The end of ctx cancels it.
func (c *call) run(ctx context.Context) {
	c.submit()
	c.wait(ctx)
}

// submit starts the op. Followers that were woken and have not run yet will probably submit ops, too.
// Until they have run, submit posts the op. The last of them executes all posted ops in one turn
// ([leader.Config].AllRan).
func (c *call) submit() {
	l := c.lib
	mayPost := l.poster != nil && c.t == l.transport // memory queues, and those of SocketOn, have another transport
	if mayPost && l.group.MayDefer() {
		l.poster.Post(&c.op)
		if !l.group.HasSignalledFollowers() {
			l.poster.RunPosted() // the last of them may have run before the Post
		}
	} else {
		c.t.Submit(&c.op)
	}
	if !c.stage.CompareAndSwap(stageNew, stageSubmitted) {
		c.t.Cancel(c.ticket, c.cause)
	}
}

// wait waits until the op is done. The end of ctx cancels it.
func (c *call) wait(ctx context.Context) {
	l := c.lib
	l.mu.Lock()
	defer l.mu.Unlock()
	if c.done {
		return
	}
	w := l.newWaiter()
	c.w = w
	if err := l.wait(ctx, w); err != nil {
		l.mu.Unlock()
		c.t.Cancel(c.ticket, err)
		l.mu.Lock()
		w.NeverLeads = true
		_ = l.wait(context.Background(), w) // does not fail: w is parked
	}
	c.w = nil
	l.freeWaiter(w)
}

// prepareCancel prepares a cancel by a goroutine that does not own the call. The call must not be
// freed yet. If prepareCancel returns true, the caller copies c.ticket and cancels it. Otherwise
// submit does so.
func (c *call) prepareCancel(cause error) bool {
	if c.stage.Load() == stageSubmitted {
		return true
	}
	c.cause = cause
	return !c.stage.CompareAndSwap(stageNew, stageCancelled)
}

// do runs an op without a deadline, frees it, and returns its result.
func (c *call) do() Result {
	c.run(context.Background())
	r := c.op.Result
	c.free()
	return r
}

// The synchronous ops of both APIs. Their errors are not wrapped.

// newSocket makes a socket. addr is the address that it will connect to or listen on, if it is
// known already: see Request.Label.
func (l *LibOS) newSocket(ctx context.Context, t Transport, n Network, addr netip.AddrPort, o Option) (*socket, error) {
	c := l.newCall(t, KindSocket)
	c.op.Network, c.op.Addr, c.op.Opt, c.op.Label = n, addr, o, labelOf(ctx)
	c.run(ctx)
	r := c.op.Result
	c.free()
	if r.Err != nil {
		return nil, r.Err
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	s := l.addSocket(t, r.NewSock, n)
	if l.exiting {
		return nil, net.ErrClosed
	}
	return s, nil
}

func (s *socket) bind(addr netip.AddrPort) error {
	c := s.call(KindBind)
	c.op.Addr = addr
	return c.do().Err
}

func (s *socket) listen(backlog int) error {
	c := s.call(KindListen)
	c.op.Backlog = backlog
	return c.do().Err
}

func (s *socket) shutdown(how Shut) error {
	if how&^(ShutRead|ShutWrite) != 0 || how == 0 {
		return syscall.EINVAL
	}
	c := s.call(KindShutdown)
	c.op.How = how
	return c.do().Err
}

func (s *socket) setOption(o Option) error {
	if o == nil {
		return syscall.EINVAL
	}
	c := s.call(KindOption)
	c.op.Opt = o
	return c.do().Err
}

func (s *socket) option(o Option) (Option, error) {
	if o == nil {
		return nil, syscall.EINVAL
	}
	c := s.call(KindQuery)
	c.op.Opt = o
	c.run(context.Background())
	o, err := c.op.Opt, c.op.Err
	c.free()
	return o, err
}

func (s *socket) name() (local, peer netip.AddrPort, err error) {
	r := s.call(KindName).do()
	return unmap(r.Local), unmap(r.Peer), r.Err
}

// membership joins or leaves a multicast group.
func (s *socket) membership(kind Kind, group netip.Addr) error {
	c := s.call(kind)
	c.op.Addr = netip.AddrPortFrom(group, 0)
	return c.do().Err
}

func (s *socket) close() error { return s.closeCall().do().Err }

// startClose is close without waiting for the result.
func (s *socket) startClose() {
	c := s.closeCall()
	c.op.Done = func(op *Op) { op.User.(*call).free() }
	s.t.Submit(&c.op)
}

func (s *socket) closeCall() *call {
	s.lib.mu.Lock()
	defer s.lib.mu.Unlock()
	s.place.remove()
	return s.call(KindClose)
}

// unmap returns an IPv4-mapped IPv6 address (RFC 4291, section 2.5.5.2) as IPv4.
func unmap(ap netip.AddrPort) netip.AddrPort {
	if !ap.Addr().Is4In6() {
		return ap
	}
	return netip.AddrPortFrom(ap.Addr().Unmap(), ap.Port())
}
