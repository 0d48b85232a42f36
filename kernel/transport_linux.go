package kernel

import (
	"cmp"
	"maps"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"golang.org/x/sys/unix"
)

// A transport executes ops on non-blocking sockets. The goroutine that submits an op tries
// it at once. An op that has to wait is put into a list of its socket, and one goroutine
// polls all sockets ([poller]). System calls are made under the lock of their socket alone, and
// none of them blocks.
//
// It is no api.Turner. A waiter that polled would save a switch between goroutines, but the
// poller would still be needed while no goroutine waits.
type transport struct {
	ports     *corePorts  // nil unless the transport is one of several cores
	lacksIPv6 atomic.Bool // the machine has no IPv6, so api.TCP and api.UDP use AF_INET
	closed    atomic.Bool // Close has begun, so only abort may still use the sockets

	mu      sync.Mutex // guards the following, and is acquired after a socket's lock
	numbers uint64
	sockets map[uint64]*socket // by number
	poller  *poller            // nil until an op has to wait

	// done has the ops that have ended, in that order. A batch of ops or events completes them
	// together, so a goroutine that waits for several of them wakes only once.
	done api.OpList
}

var (
	_ api.Transport = (*transport)(nil)
	_ api.Batcher   = (*transport)(nil)
)

// New returns a transport that executes ops on the sockets of Linux. It opens nothing
// before the first op needs it. Besides [api.Transport] it has the method Conns, which
// returns the state of every socket:
//
//	conns := t.(interface{ Conns() []kernel.Conn }).Conns()
func New() api.Transport {
	return &transport{sockets: map[uint64]*socket{}}
}

// complete completes the ops that have ended.
func (t *transport) complete() {
	t.mu.Lock()
	defer t.mu.Unlock()
	for op := t.done.Pop(); op != nil; op = t.done.Pop() {
		op.Complete()
	}
}

// finish ends an op that has no socket of this transport.
func (t *transport) finish(op *api.Op, err error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	op.Err = err
	t.done.Push(op)
}

// collect moves the ops that a locked socket has finished to t.done, and forgets the socket if it
// is closed. It does both atomically, so that Close finds each op either in a socket or in t.done.
func (t *transport) collect(s *socket) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for op := s.work.done.Pop(); op != nil; op = s.work.done.Pop() {
		t.done.Push(op)
	}
	if s.phase == phaseClosed {
		delete(t.sockets, s.number)
	}
}

func (t *transport) Submit(op *api.Op) {
	t.execute(op)
	t.complete()
}

func (t *transport) SubmitAll(ops []*api.Op) {
	for _, op := range ops {
		t.execute(op)
	}
	t.complete()
}

func (t *transport) execute(op *api.Op) {
	if op.Kind == api.KindSocket {
		t.finish(op, t.open(op))
		return
	}
	s, ok := op.Sock.(*socket)
	if !ok || s.t != t {
		t.finish(op, net.ErrClosed)
		return
	}
	s.lock()
	defer s.unlock()
	s.execute(op)
}

func (t *transport) Cancel(ticket api.Ticket, cause error) {
	s := t.socketOfTicket(ticket)
	if s == nil {
		return
	}
	s.lock()
	// Complete the ops that have finished already. If the op is still pending after that, only the
	// holder of the socket's lock can finish it.
	t.complete()
	if op := ticket.Op(); op != nil {
		s.cancel(op, cause)
	}
	s.unlock()
	t.complete()
}

// socketOfTicket returns the socket of a pending op, or nil.
func (t *transport) socketOfTicket(ticket api.Ticket) *socket {
	t.mu.Lock()
	defer t.mu.Unlock()
	if op := ticket.Op(); op != nil {
		if s, ok := op.Sock.(*socket); ok && s.t == t {
			return s
		}
	}
	return nil
}

// each calls f for each socket that has a descriptor, the oldest first, under the socket's lock.
func (t *transport) each(f func(*socket)) {
	t.mu.Lock()
	sockets := slices.Collect(maps.Values(t.sockets))
	t.mu.Unlock()
	slices.SortFunc(sockets, func(a, b *socket) int { return cmp.Compare(a.number, b.number) })
	for _, s := range sockets {
		s.lock()
		if s.phase != phaseClosed {
			f(s)
		}
		s.unlock()
	}
}

// Close implements api.Transport. Connections are closed as at the end of a process: the
// kernel still sends the bytes that it has accepted. A connection is reset if its api.Linger is 0,
// or if a write waits or was cut off; see socket.abort.
func (t *transport) Close() error {
	t.closed.Store(true)
	t.each((*socket).abort)
	t.complete()
	t.mu.Lock()
	p := t.poller // no socket is left that could start it
	t.mu.Unlock()
	if p != nil {
		p.close()
	}
	return nil
}

// open executes api.KindSocket.
func (t *transport) open(op *api.Op) error {
	if t.closed.Load() {
		return net.ErrClosed
	}
	kind, protocol := unix.SOCK_DGRAM, 0
	switch op.Network {
	case api.TCP, api.TCP4, api.TCP6:
		kind = unix.SOCK_STREAM
	case api.UDP, api.UDP4, api.UDP6:
	case api.ICMP4:
		protocol = unix.IPPROTO_ICMP
	case api.ICMP6:
		protocol = unix.IPPROTO_ICMPV6
	default:
		return syscall.EAFNOSUPPORT
	}
	family := uint16(unix.AF_INET6)
	switch op.Network {
	case api.TCP, api.UDP:
		if t.lacksIPv6.Load() {
			family = unix.AF_INET
		}
	case api.TCP4, api.UDP4, api.ICMP4:
		family = unix.AF_INET
	}
	fd, err := unix.Socket(int(family), kind|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, protocol)
	if err == unix.EAFNOSUPPORT && (op.Network == api.TCP || op.Network == api.UDP) && family == unix.AF_INET6 {
		t.lacksIPv6.Store(true)
		return t.open(op)
	}
	if err != nil {
		return err
	}
	s := t.newSocket(fd, op.Network, family)
	if err := s.setDefaults(); err != nil {
		unix.Close(fd)
		return err
	}
	return t.add(s, op)
}

func (t *transport) newSocket(fd int, n api.Network, family uint16) *socket {
	return &socket{t: t, fd: fd, network: n, family: family, linger: -1, readable: true, writable: true}
}

// add registers a new socket, and makes it the result of op. If the transport has been closed
// meanwhile, add closes the socket and returns an error.
func (t *transport) add(s *socket, op *api.Op) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed.Load() {
		unix.Close(s.fd)
		return net.ErrClosed
	}
	t.numbers++
	s.number = t.numbers
	t.sockets[s.number] = s
	op.NewSock = s
	return nil
}
