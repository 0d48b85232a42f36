package netconf

import (
	"cmp"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"sync"

	"gvisor.dev/gvisor/pkg/tcpip"
)

// readiness has the requirements that a host must satisfy before its addresses can be
// used. Its lock is a leaf: gVisor reports addresses with its own locks held.
type readiness struct {
	mu      sync.Mutex
	pending map[requirement]bool
	sealed  bool // there will be no more requirements
	err     error
	done    chan struct{} // closed when all are satisfied, or one has failed
}

// A requirement is something that an interface must get.
type requirement struct {
	nic  tcpip.NICID
	kind requirementKind
	addr netip.Addr // of needAddress
}

type requirementKind uint8

const (
	needAddress    requirementKind = iota // a configured address, checked for duplicates
	needLinkLocal                         // any link-local address
	needAdvertised                        // an address under an advertised prefix
	needLease                             // a DHCP lease
)

func (r *readiness) init() {
	r.pending = map[requirement]bool{}
	r.done = make(chan struct{})
}

func (r *readiness) expect(q requirement) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.pending[q] = true
}

// satisfy marks a requirement as satisfied. Unknown requirements are ignored.
func (r *readiness) satisfy(q requirement) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.pending, q)
	r.check()
}

// fail records that a requirement can never be satisfied. Only the first error is kept.
func (r *readiness) fail(q requirement, err error) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.pending[q] && r.err == nil {
		r.err = err
		r.check()
	}
}

func (r *readiness) seal() {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.sealed = true
	r.check()
}

func (r *readiness) check() {
	if r.err == nil && (!r.sealed || len(r.pending) > 0) {
		return
	}
	select {
	case <-r.done:
	default:
		close(r.done)
	}
}

// missing returns the pending requirements in a stable order.
func (r *readiness) missing() []requirement {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.SortedFunc(maps.Keys(r.pending), func(a, b requirement) int {
		return cmp.Or(cmp.Compare(a.nic, b.nic), cmp.Compare(a.kind, b.kind), a.addr.Compare(b.addr))
	})
}

// Ready returns a channel that is closed when the addresses can be used, or when Err has an error. Any goroutine may call it.
func (m *Manager) Ready() <-chan struct{} { return m.readiness.done }

// Err returns why the host cannot become ready, such as a duplicate address, or nil. Any goroutine may call it.
func (m *Manager) Err() error {
	m.readiness.mu.Lock()
	defer m.readiness.mu.Unlock()
	return m.readiness.err
}

// Pending describes each requirement that Ready still waits for.
func (m *Manager) Pending() (list []string) {
	for _, q := range m.readiness.missing() {
		if i := m.interfaceOf(q.nic); i != nil {
			list = append(list, i.cfg.Name+": "+i.missing(q))
		}
	}
	return list
}

func (i *iface) missing(q requirement) string {
	if i.failed != nil {
		return i.failed.Error()
	}
	switch q.kind {
	case needLinkLocal:
		return "the link-local address is being checked for other users"
	case needAdvertised:
		for _, a := range i.auto {
			if !a.Addr().IsLinkLocalUnicast() {
				return fmt.Sprintf("address %v is being checked for other users", a.Addr())
			}
		}
		return "no router has advertised a prefix"
	case needLease:
		return i.dhcp.machine.Trouble()
	}
	return fmt.Sprintf("address %v is being checked for other users", q.addr)
}

// expect records the requirements of an interface for Ready.
func (i *iface) expect() {
	for _, p := range i.cfg.Addrs {
		if p.Addr().Is6() || i.checksIPv4 {
			i.m.readiness.expect(requirement{nic: i.id, kind: needAddress, addr: p.Addr().Unmap()})
		}
	}
	if i.has6 {
		i.m.readiness.expect(requirement{nic: i.id, kind: needLinkLocal})
	}
	if i.cfg.SLAAC {
		i.m.readiness.expect(requirement{nic: i.id, kind: needAdvertised})
	}
	if i.cfg.DHCP {
		i.m.readiness.expect(requirement{nic: i.id, kind: needLease})
	}
}

// satisfy marks the requirements as satisfied that the interface's lease and generated addresses meet.
func (i *iface) satisfy() {
	if i.lease() != nil {
		i.m.readiness.satisfy(requirement{nic: i.id, kind: needLease})
	}
	for _, a := range i.auto {
		switch {
		case a.usable && a.Addr().IsLinkLocalUnicast():
			i.m.readiness.satisfy(requirement{nic: i.id, kind: needLinkLocal})
		case a.usable:
			i.m.readiness.satisfy(requirement{nic: i.id, kind: needAdvertised})
		}
	}
}
