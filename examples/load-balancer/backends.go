package main

import (
	"net/netip"
	"time"
)

// retryInterval is how often a backend that is down gets a client, to find out whether it is back.
const retryInterval = 5 * time.Second

// A backend is one loop's view of a server. There are no health checks: the clients' dials tell.
type backend struct {
	addr    netip.AddrPort
	next    *backend  // the backends form a ring
	retryAt time.Time // zero while the backend is up
}

func (b *backend) String() string { return "backend " + b.addr.String() }

func (b *backend) markDown() { b.retryAt = time.Now().Add(retryInterval) }
func (b *backend) markUp()   { b.retryAt = time.Time{} }

// A pool hands out backends in round-robin order.
type pool struct{ last *backend }

func newPool(addrs []netip.AddrPort) pool {
	ring := make([]backend, len(addrs))
	for i, addr := range addrs {
		ring[i] = backend{addr: addr, next: &ring[(i+1)%len(ring)]}
	}
	return pool{last: &ring[len(ring)-1]}
}

// pick returns the next backend that is up, or due for a retry. If all are down, any will do.
func (p *pool) pick() *backend {
	for start := p.last; ; {
		p.last = p.last.next
		switch b := p.last; {
		case b.retryAt.IsZero():
			return b
		case b == start || time.Now().After(b.retryAt):
			b.markDown() // until this client has connected
			return b
		}
	}
}
