package kernel

import (
	"net"
	"sync"

	"github.com/ringtail-net/ringtail/api"
)

// A portable is a transport over package net, which is the same on all systems.
//
// Calls of package net block. So each direction of a socket has a goroutine while ops wait
// there, and a cancel sets a deadline in the past, which ends the call.
type portable struct {
	mu      sync.Mutex // held while ops are completed, but not during a call that can block
	closed  bool
	resets  bool // see resetOnClose
	numbers uint64
	sockets map[*portableSocket]struct{} // until their close is complete
	closes  sync.WaitGroup
}

func newPortable() api.Transport { return &portable{sockets: map[*portableSocket]struct{}{}} }

func (p *portable) Submit(op *api.Op) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s, ok := op.Sock.(*portableSocket)
	switch {
	case p.closed:
		complete(op, net.ErrClosed)
	case op.Kind == api.KindSocket:
		p.open(op)
	case !ok || s.p != p || s.closed:
		complete(op, net.ErrClosed)
	default:
		s.execute(op)
	}
}

// Cancel implements api.Transport. It does not shorten a close that lingers.
func (p *portable) Cancel(t api.Ticket, cause error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	op := t.Op()
	if op == nil {
		return
	}
	s, ok := op.Sock.(*portableSocket)
	if !ok {
		return
	}
	for _, d := range []*direction{&s.reads, &s.writes} {
		if d.op == op {
			d.interrupt(cause)
		} else if d.ops.Remove(op) {
			complete(op, cause)
		}
	}
}

func (p *portable) Close() error {
	p.mu.Lock()
	p.closed = true
	for s := range p.sockets {
		s.abort()
	}
	p.mu.Unlock()
	p.closes.Wait()
	return nil
}

// resetOnClose makes Close reset all connections.
func (p *portable) resetOnClose() {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.resets = true
}

func complete(op *api.Op, err error) {
	op.Err = err
	op.Complete()
}
