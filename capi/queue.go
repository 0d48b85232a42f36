package main

import (
	"bytes"
	"errors"
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// A thread has the queues and operations of one thread of the program. Other threads use only lib.
type thread struct {
	lib    *api.LibOS
	ports  *sharedPorts
	mss    api.MaxSegment // of new streams; 0: the default
	queues table[queue]
	polls  sync.Once // at the first wait with a timeout of 0

	ops      operations
	contexts contextCache
}

func newThread(lib *api.LibOS, ports *sharedPorts, mss api.MaxSegment) *thread {
	return &thread{lib: lib, ports: ports, mss: mss, ops: operations{indexes: map[api.Token]int{}}}
}

// end closes all queues.
func (t *thread) end() {
	_ = t.lib.Exit() // does not fail
	for _, q := range t.queues.values {
		t.ports.release(t.lib, q.shared)
	}
}

// A queue is a socket of the program. Its descriptor is firstQD plus its index in thread.queues. Programs use descriptors as
// an index too, so these are small and are used again. Those of the queue API soon exceed a million.
type queue struct {
	qd     api.QD
	state  state
	pushes int     // whose completions the thread has not seen
	shared binding // that other threads may bind too
}

const firstQD = 500 // as in Demikernel

type state uint8

const (
	closed state = iota
	unbound
	bound
	listening
	connecting
	connected
	refused // the connect has failed
	udpUnbound
	udpBound
	states
)

// A refusals has the error of a call in each state, or 0. Demikernel returns these errors at once. The queue API has other
// numbers, and reports some in completions: see api/testdata/misuse.md.
type refusals [states]syscall.Errno

var (
	ofBind    = refusals{connecting: syscall.EINVAL, connected: syscall.EISCONN}
	ofListen  = refusals{unbound: syscall.EDESTADDRREQ, listening: syscall.EADDRINUSE, connecting: syscall.EADDRINUSE, connected: syscall.EISCONN}
	ofConnect = refusals{listening: syscall.EOPNOTSUPP, connecting: syscall.EINPROGRESS, connected: syscall.EISCONN}
	ofPush    = refusals{unbound: syscall.ENOTCONN, bound: syscall.ENOTCONN, listening: syscall.ENOTCONN}
	ofPop     = refusals{unbound: syscall.ENOTCONN, bound: syscall.ENOTCONN, listening: syscall.ENOTCONN, udpUnbound: syscall.EDESTADDRREQ}
	ofAccept  = refusals{
		unbound: syscall.EINVAL, bound: syscall.EINVAL, connecting: syscall.EINVAL, connected: syscall.EINVAL,
		udpUnbound: syscall.EINVAL, udpBound: syscall.EINVAL,
	}
)

// queue returns the queue of a descriptor. If there is none, it returns a closed one, with which the queue API fails with EBADF.
func (t *thread) queue(qd int) *queue {
	if q := t.queues.at(qd - firstQD); q != nil {
		return q
	}
	return new(queue)
}

// admit returns the queue of a descriptor, and the error of a call in its state.
func (t *thread) admit(qd int, r *refusals) (*queue, error) {
	q := t.queue(qd)
	switch {
	case q.state == closed || q.state == refused:
		return q, syscall.EBADF
	case r[q.state] != 0:
		return q, r[q.state]
	}
	return q, nil
}

func (q *queue) isDatagram() bool { return q.state == udpUnbound || q.state == udpBound }

// move sets the state after a call that has succeeded. Every such call binds a datagram socket.
func (q *queue) move(to state) {
	if q.isDatagram() {
		to = udpBound
	}
	q.state = to
}

func (t *thread) socket(datagrams bool) (int, error) {
	network, s := api.TCP4, unbound
	if datagrams {
		network, s = api.UDP4, udpUnbound
	}
	qd, err := t.lib.Socket(network)
	if err != nil {
		return 0, err
	}
	if t.mss != 0 && !datagrams {
		if err := t.lib.SetOption(qd, t.mss); err != nil {
			return 0, errors.Join(err, t.lib.Close(qd))
		}
	}
	return firstQD + t.queues.add(queue{qd: qd, state: s}), nil
}

func (t *thread) bind(qd int, addr netip.AddrPort) error {
	q, err := t.admit(qd, &ofBind)
	if err != nil {
		return err
	}
	shared, err := t.ports.bind(t.lib, q.qd, binding{addr, q.isDatagram()})
	if err == nil {
		q.move(bound)
		q.shared = shared
	}
	return err
}

func (t *thread) listen(qd, backlog int) error {
	q, err := t.admit(qd, &ofListen)
	if err == nil {
		err = t.lib.Listen(q.qd, backlog)
	}
	if err == nil {
		q.move(listening)
	}
	return err
}

// pushTime is how long the pending pushes of a closed stream continue, unless the program has set SO_LINGER. It is about
// the time after which TCP gives up on a peer.
const pushTime = 15 * time.Minute

// close closes a queue, and reports whether its pending pushes continue in the background. Demikernel's close blocks until
// they are sent, so one peer that does not read would stop all connections of the thread.
func (t *thread) close(qd int) (sending bool, err error) {
	if t.hasPendingPush(qd) {
		seconds, err := t.linger(qd)
		sending = err == nil && seconds < 0
	}
	q := *t.queue(qd)
	if q.state != closed {
		t.queues.remove(qd - firstQD)
	}
	defer t.ports.release(t.lib, q.shared)
	if !sending || t.lib.SetOption(q.qd, api.Linger(pushTime)) != nil {
		return false, t.lib.Close(q.qd)
	}
	id, err := t.lib.AsyncClose(q.qd)
	if err != nil {
		return false, err
	}
	return true, t.lib.Drop(id)
}

// hasPendingPush reports whether the host has yet to accept a push of a stream. The results that it finds are kept for the
// program's waits.
func (t *thread) hasPendingPush(qd int) bool {
	for t.queue(qd).pushes > 0 && !t.queue(qd).isDatagram() {
		r, err := t.nextResult(deadlineAfter(0))
		if err != nil {
			return true
		}
		t.ops.keep(r)
	}
	return false
}

// linger returns the seconds of SO_LINGER, or -1 if it is off.
func (t *thread) linger(qd int) (int, error) {
	o, err := t.lib.Option(t.queue(qd).qd, api.Linger(0))
	if l, ok := o.(api.Linger); ok && l >= 0 {
		return int(time.Duration(l) / time.Second), err
	}
	return -1, err
}

// started converts the results of a call that starts an operation into the C program's token and error.
func (t *thread) started(qd int, id api.Token, err error) (token, error) {
	if errors.Is(err, syscall.ENOBUFS) { // too many operations
		return 0, syscall.EAGAIN
	}
	if err != nil {
		return 0, err
	}
	return t.ops.add(qd, id), nil
}

func (t *thread) accept(qd int) (token, error) {
	q, err := t.admit(qd, &ofAccept)
	if err != nil {
		return 0, err
	}
	id, err := t.lib.Accept(q.qd)
	return t.started(qd, id, err)
}

func (t *thread) connect(qd int, addr netip.AddrPort) (token, error) {
	q, err := t.admit(qd, &ofConnect)
	if err != nil {
		return 0, err
	}
	id, err := t.lib.Connect(q.qd, addr)
	if err == nil {
		q.move(connecting)
	}
	return t.started(qd, id, err)
}

// push pushes a copy of the segments, because programs may free an array before its push is
// complete. The address may be zero.
func (t *thread) push(qd int, segs [][]byte, to netip.AddrPort) (token, error) {
	q, err := t.admit(qd, &ofPush)
	if err != nil {
		return 0, err
	}
	var id api.Token
	var sga api.SGA
	switch {
	case q.isDatagram() && len(segs) > 1:
		id, err = t.lib.PushBatch(q.qd, messages(segs, to))
	case to.IsValid():
		sga = t.join(segs)
		id, err = t.lib.PushTo(q.qd, sga, to)
	default:
		sga = t.join(segs)
		id, err = t.lib.Push(q.qd, sga)
	}
	if err != nil {
		sga.Free()
	} else {
		q.move(q.state)
		q.pushes++
	}
	return t.started(qd, id, err)
}

// messages copies each segment into its own datagram, which is how Demikernel sends them.
func messages(segs [][]byte, to netip.AddrPort) []api.Message {
	ms := make([]api.Message, len(segs))
	for i, seg := range segs {
		ms[i] = api.Message{Buffers: [][]byte{bytes.Clone(seg)}, Addr: to}
	}
	return ms
}

// join copies the segments into one SGA, which the caller must free.
func (t *thread) join(segs [][]byte) api.SGA {
	size := 0
	for _, seg := range segs {
		size += len(seg)
	}
	sga := t.lib.Alloc(size)
	var from []byte
	for _, to := range sga.Segs {
		for len(to) > 0 {
			if len(from) == 0 {
				from, segs = segs[0], segs[1:]
			}
			n := copy(to, from)
			to, from = to[n:], from[n:]
		}
	}
	return sga
}

// maxStreamPop is Demikernel's limit for a pop, in bytes. Its programs size their buffers by it. A datagram has no such
// limit here, because its rest would be lost.
const maxStreamPop = 8192

func (t *thread) pop(qd int) (token, error) {
	q, err := t.admit(qd, &ofPop)
	if err != nil {
		return 0, err
	}
	var id api.Token
	if q.isDatagram() {
		id, err = t.lib.Pop(q.qd)
	} else {
		id, err = t.lib.PopN(q.qd, maxStreamPop)
	}
	return t.started(qd, id, err)
}
