package gate

import (
	"net/netip"
	"slices"
	"time"
)

// addresses holds the IP addresses of the interface.
type addresses struct {
	latest  []netip.Addr
	adopted []netip.Addr // the host takes connections to these
	hasNew  bool         // latest differs from adopted
	due     time.Time    // when latest is adopted

	// former are the last addresses that were removed, the oldest first. The host's connections survive that,
	// so the kernel must not reset them when an address returns, as it does from a DHCP client.
	former []netip.Addr
}

const maxFormerAddrs = 32

// adoptionTime is how long the kernel serves a new address. The device follows the addresses by itself, and
// would miss a SYN that the sink drops before then.
const adoptionTime = 200 * time.Millisecond

// SetAddrs replaces the addresses of the interface, and keeps the slice. It does not block.
func (g *Gate) SetAddrs(addrs []netip.Addr) {
	now := g.lock()
	defer g.mu.Unlock()
	a := &g.addrs
	if slices.Equal(addrs, a.latest) {
		return
	}
	if len(addrs) > maxAddrs {
		g.log.warn(now, "the kernel serves some addresses instead of the host", "listen on single addresses", "limit", maxAddrs)
	}
	a.latest = addrs
	a.hasNew = true
	a.due = now.Add(adoptionTime)
	if g.bypass != nil || len(g.ports) == 0 { // a Bypass takes the address's packets from the kernel at once
		a.due = now
	}
	g.adoptAddrs(now)
	g.wakeWorker()
}

// adoptAddrs adopts the latest addresses if that is due. A removed address can stay until then, because the
// kernel lets no SYN for it in. g.mu is held.
func (g *Gate) adoptAddrs(now time.Time) {
	if a := &g.addrs; a.hasNew && !now.Before(a.due) {
		isPresent := func(addr netip.Addr) bool { return slices.Contains(a.latest, addr) }
		a.former = slices.DeleteFunc(slices.Concat(a.former, a.adopted), isPresent)
		a.former = a.former[max(len(a.former)-maxFormerAddrs, 0):]
		a.adopted = a.latest
		a.hasNew = false
		g.outdateAll()
	}
}
