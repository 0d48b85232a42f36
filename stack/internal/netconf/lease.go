package netconf

import (
	"net/netip"
	"reflect"
	"slices"
	"sync"
	"time"
)

// A Lease is the configuration that an interface has received from a DHCP server, or from all its
// routers together. It converts to stack.Lease, which documents the fields.
type Lease struct {
	Interface string
	Server    netip.Addr
	Addrs     []netip.Prefix
	Routers   []netip.Addr
	DNS       []netip.Addr
	Domains   []string
	MTU       int

	Obtained, Renews, Expires time.Time
}

// leases holds the leases of a host. It has its own lock, because goroutines read the leases
// outside of turns.
type leases struct {
	mu      sync.Mutex
	list    []Lease
	changed chan struct{}
}

// Leases returns the leases as of the last Apply, in the order of the interfaces, and a channel
// that is closed at the next change. The caller must not modify the leases. Any goroutine may call
// Leases.
func (m *Manager) Leases() ([]Lease, <-chan struct{}) {
	l := &m.leases
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.changed == nil {
		l.changed = make(chan struct{})
	}
	return slices.Clip(l.list), l.changed
}

// set replaces the leases, and closes the channel of Leases if they differ.
func (l *leases) set(list []Lease) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if reflect.DeepEqual(l.list, list) {
		return
	}
	l.list = list
	if l.changed != nil {
		close(l.changed)
		l.changed = nil
	}
}

// publish updates the result of Leases.
func (m *Manager) publish() {
	if m.onKernelAddrs {
		return // the leases of its addresses are the kernel's
	}
	var list []Lease
	for _, i := range m.interfaces {
		if l := i.lease(); l != nil {
			list = append(list, Lease{
				Interface: i.cfg.Name,
				Server:    l.Server,
				Addrs:     []netip.Prefix{l.Addr},
				Routers:   l.Routers,
				DNS:       l.DNS,
				Domains:   l.Domains,
				MTU:       l.MTU,
				Obtained:  l.Obtained,
				Renews:    l.Renew,
				Expires:   l.Expires,
			})
		}
		if l := i.advertisedLease(); len(l.Addrs)+len(l.Routers)+len(l.DNS)+len(l.Domains) > 0 {
			list = append(list, l)
		}
	}
	m.leases.set(list)
}

// advertisedLease returns the configuration from all routers of the interface.
func (i *iface) advertisedLease() Lease {
	l := Lease{Interface: i.cfg.Name, DNS: i.ra.dns.values(), Domains: i.ra.domains.values(), MTU: i.ra.mtu}
	for _, a := range i.auto {
		if a.usable && !a.Addr().IsLinkLocalUnicast() {
			l.Addrs = append(l.Addrs, a.Prefix)
		}
	}
	for _, r := range i.ra.routes.values() {
		if r.to.Bits() == 0 {
			l.Routers = append(l.Routers, i.zoned(r.via))
		}
	}
	return l
}
