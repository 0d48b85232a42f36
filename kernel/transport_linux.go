package kernel

import (
	"net"
	"sync"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"golang.org/x/sys/unix"
)

// A transport executes ops on non-blocking sockets. The goroutine that submits an op tries
// it at once. An op that has to wait is put into a list of its socket, and one goroutine
// polls all sockets ([poller]). System calls are made under the transport's lock, and none
// of them blocks.
//
// It is no api.Turner. A waiter that polled would save a switch between goroutines, but the
// poller would still be needed while no goroutine waits.
type transport struct {
	ports *corePorts // nil unless the transport is one of several cores

	mu      sync.Mutex // guards the following, and the sockets
	closed  bool
	family  uint16 // of api.TCP and api.UDP: AF_INET6, or AF_INET on a machine without IPv6
	numbers uint64
	sockets []*socket // by descriptor; nil if the transport has no such socket
	poller  *poller   // nil until an op has to wait

	// done has the ops that have ended. They are completed together before the lock is
	// released, so a goroutine that waits for one of them also finds the others complete.
	done api.OpList

	msg     message
	scratch [64 << 10]byte // for reads without buffers; the longest datagram fits
	one     [1][]byte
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
	return &transport{family: unix.AF_INET6}
}

// unlock completes the ops in t.done, and releases the lock.
func (t *transport) unlock() {
	for op := t.done.Pop(); op != nil; op = t.done.Pop() {
		op.Complete()
	}
	t.mu.Unlock()
}

// finish ends an op that is in no list.
func (t *transport) finish(op *api.Op, err error) {
	op.Err = err
	t.done.Push(op)
}

func (t *transport) Submit(op *api.Op) {
	t.mu.Lock()
	defer t.unlock()
	t.execute(op)
}

func (t *transport) SubmitAll(ops []*api.Op) {
	t.mu.Lock()
	defer t.unlock()
	for _, op := range ops {
		t.execute(op)
	}
}

func (t *transport) execute(op *api.Op) {
	if t.closed {
		t.finish(op, net.ErrClosed)
		return
	}
	if op.Kind == api.KindSocket {
		t.finish(op, t.open(op))
		return
	}
	s, ok := op.Sock.(*socket)
	if !ok || s.t != t || s.phase != phaseOpen {
		t.finish(op, net.ErrClosed)
		return
	}
	s.execute(op)
}

func (t *transport) Cancel(ticket api.Ticket, cause error) {
	t.mu.Lock()
	defer t.unlock()
	op := ticket.Op()
	if op == nil {
		return
	}
	if s, ok := op.Sock.(*socket); ok && s.t == t {
		s.cancel(op, cause)
	}
}

// Close implements api.Transport. Connections are closed as at the end of a process: the
// kernel still sends the bytes that it has accepted. A connection is reset if a write
// waits or was cut off, or if its api.Linger is 0.
func (t *transport) Close() error {
	t.mu.Lock()
	t.closed = true
	for _, s := range t.sockets {
		if s != nil {
			s.abort()
		}
	}
	p := t.poller
	t.unlock()
	if p != nil {
		p.close()
	}
	return nil
}

// open executes api.KindSocket.
func (t *transport) open(op *api.Op) error {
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
		family = t.family
	case api.TCP4, api.UDP4, api.ICMP4:
		family = unix.AF_INET
	}
	fd, err := unix.Socket(int(family), kind|unix.SOCK_NONBLOCK|unix.SOCK_CLOEXEC, protocol)
	if err == unix.EAFNOSUPPORT && (op.Network == api.TCP || op.Network == api.UDP) && family == unix.AF_INET6 {
		t.family = unix.AF_INET // there is no IPv6
		return t.open(op)
	}
	if err != nil {
		return err
	}
	s := t.add(fd, op.Network, family)
	if err := s.setDefaults(); err != nil {
		s.release(false)
		return err
	}
	op.NewSock = s
	return nil
}

func (t *transport) add(fd int, n api.Network, family uint16) *socket {
	t.numbers++
	s := &socket{t: t, fd: fd, number: t.numbers, network: n, family: family, linger: -1, readable: true, writable: true}
	for fd >= len(t.sockets) {
		t.sockets = append(t.sockets, nil)
	}
	t.sockets[fd] = s
	return s
}
