package stack

import (
	"net/netip"
	"reflect"
	"sync"
	"time"
)

// A Lease is the configuration that an interface got from its network: from a DHCP
// server, or from the advertisements of all its routers together. Its slices are
// shared and must not be changed.
type Lease struct {
	// Interface is the name of the interface.
	Interface string
	// Server is the DHCP server. Invalid: the configuration is from routers.
	Server netip.Addr
	// Addrs are the addresses that the host has now, each with the prefix
	// length of its link. DHCP assigns one.
	Addrs []netip.Prefix
	// Routers are the default routers, the preferred one first. One with a
	// link-local address has the interface as its zone.
	Routers []netip.Addr
	// DNS are the DNS servers, the preferred one first.
	DNS []netip.Addr
	// Domains are the search domains, in this order.
	Domains []string
	// MTU is the longest IP packet of the link, in bytes. Zero: the network gives none,
	// or routers advertise one that is below 1280 or above the interface's.
	MTU int

	// Obtained, Renews and Expires are times of a DHCP lease on the host's
	// clock: when it was requested, the latest time at which the host first
	// requests its renewal, and when it ends.
	// The last two are zero if it never ends. All three are zero for the
	// configuration from routers, where every value has its own lifetime.
	Obtained, Renews, Expires time.Time
}

// leases are the leases of a host. Goroutines read them without the turn.
type leases struct {
	mu      sync.Mutex
	list    []Lease
	changed chan struct{}
}

// Leases returns the configuration that the host got from its networks, in the order
// of its interfaces, and a channel that is closed at the next change. A renewal is a
// change, because the times differ. The list is empty before the first lease (see
// Ready), after Close, and always without [Interface].DHCP and [Interface].SLAAC.
//
//	for {
//		leases, changed := h.Leases()
//		…
//		<-changed
//	}
func (h *Host) Leases() ([]Lease, <-chan struct{}) {
	l := &h.leases
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.changed == nil {
		l.changed = make(chan struct{})
	}
	return l.list[:len(l.list):len(l.list)], l.changed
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
func (h *Host) publish() {
	var list []Lease
	for _, i := range h.interfaces {
		if l := i.lease(); l != nil {
			list = append(list, Lease{
				Interface: i.name, Server: l.Server, Addrs: []netip.Prefix{l.Addr}, Routers: l.Routers, DNS: l.DNS,
				Domains: l.Domains, MTU: l.MTU, Obtained: l.Obtained, Renews: l.Renew, Expires: l.Expires,
			})
		}
		if l := i.advertisedLease(); len(l.Addrs)+len(l.Routers)+len(l.DNS)+len(l.Domains) > 0 {
			list = append(list, l)
		}
	}
	h.leases.set(list)
}

// advertisedLease returns the configuration from all routers of the interface.
func (i *iface) advertisedLease() Lease {
	l := Lease{Interface: i.name, DNS: i.ra.dns.values(), Domains: i.ra.domains.values(), MTU: i.ra.mtu}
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

// zoned adds the interface as zone to a link-local IPv6 address.
func (i *iface) zoned(a netip.Addr) netip.Addr {
	if a.Is6() && a.IsLinkLocalUnicast() {
		return a.WithZone(i.name)
	}
	return a
}
