package api_test

import (
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// A stub is a transport without a network: ops that make, bind or close a socket succeed, reads
// return one byte, writes accept all. While hold is set, reads, writes, accepts and connects wait
// for finish.
type stub struct {
	mu   sync.Mutex
	hold bool
	held []*api.Op
	num  stubSock
}

type stubSock uint64

func (s stubSock) Number() uint64 { return uint64(s) }

func (s *stub) Submit(op *api.Op) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch op.Kind {
	case api.KindSocket:
		s.num++
		op.NewSock = s.num
	case api.KindRead, api.KindWrite, api.KindAccept, api.KindConnect:
		if s.hold {
			s.held = append(s.held, op)
			return
		}
	}
	s.execute(op)
}

func (s *stub) execute(op *api.Op) {
	if op.Batch != nil {
		op.N = len(op.Batch)
		op.Complete()
		return
	}
	switch op.Kind {
	case api.KindRead:
		op.N = fill(op, []byte{42})
	case api.KindWrite:
		op.N = size(op.Bufs)
	case api.KindConnect:
		op.Peer = op.Addr
	}
	op.Complete()
}

// finish ends all held ops.
func (s *stub) finish(err error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, op := range s.held {
		if err != nil && op.Alloc != nil {
			op.Alloc(op, 1) // allowed, although no bytes have arrived
		}
		if op.Err = err; err != nil {
			op.Complete()
			continue
		}
		s.execute(op)
	}
	s.held = s.held[:0]
}

func (s *stub) Cancel(t api.Ticket, cause error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	op := t.Op()
	for i, h := range s.held {
		if h == op {
			s.held = append(s.held[:i], s.held[i+1:]...)
			op.Err = cause
			op.Complete()
			return
		}
	}
}

func (s *stub) Close() error {
	s.finish(net.ErrClosed)
	return nil
}

// A turnerStub is a stub with a Turner whose calls the test observes.
type turnerStub struct {
	stub
	turns   atomic.Int64
	sleeps  chan struct{} // a value for each Sleep that has begun
	wakes   chan struct{}
	deadend atomic.Bool
	busy    atomic.Bool
	closed  atomic.Bool
	patient bool
}

func (d *turnerStub) Patient() bool { return d.patient }

func newTurnerStub() *turnerStub {
	return &turnerStub{sleeps: make(chan struct{}, 100), wakes: make(chan struct{}, 1)}
}

func (d *turnerStub) Turn() bool {
	d.turns.Add(1)
	return true
}

func (d *turnerStub) Sleep(time.Time) error {
	switch {
	case d.closed.Load():
		return net.ErrClosed
	case d.deadend.Load():
		return api.ErrDeadlock
	case d.busy.Load():
		d.sleeps <- struct{}{}
		return api.ErrBusy
	}
	d.sleeps <- struct{}{}
	<-d.wakes
	return nil
}

func (d *turnerStub) Wake() { signal(d.wakes) }

func (d *turnerStub) Close() error {
	d.closed.Store(true)
	d.Wake()
	return d.stub.Close()
}

// held makes a LibOS with n pending pops.
func held(d api.Transport, s *stub, n int) (l *api.LibOS, ids []api.Token) {
	l = api.New(d, api.Config{Strict: true})
	qd := must1(l.Socket(api.TCP))
	s.mu.Lock()
	s.hold = true
	s.mu.Unlock()
	for range n {
		ids = append(ids, must1(l.Pop(qd)))
	}
	return l, ids
}
