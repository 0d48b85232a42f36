package netconf

import (
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// neighbors follows gVisor's neighbour tables, to bound the number of next hops that
// are resolved at the same time. gVisor starts a goroutine for the 65th (gVisor's
// stack/pending_packets.go), and a host may have only its background poller. From
// maxUnresolved on, the host refuses packets and connections that need another next hop. A connect or a datagram fails
// with EHOSTUNREACH, and a received packet whose answer needs one is dropped (rx-unresolved-next-hops).
//
// gVisor still starts the goroutine if more than 60 neighbours with connections disappear at once. The only effect is
// that the run is not deterministic. A packet filter could prevent that, but it would slow down every packet.
//
// Its lock is a leaf; gVisor calls the methods of stack.NUDDispatcher under its own.
type neighbors struct {
	st     *stack.Stack
	clock  *timers.Clock
	events Events

	mu         sync.Mutex
	unresolved map[Neighbor]bool              // address resolution is under way
	resolved   map[Neighbor]bool              // packets can be sent at once
	macs       map[Neighbor]tcpip.LinkAddress // the latest ones; empty: not known
	links      []onLink
	// admitted are next hops that mayResolve has allowed, and whose resolution has
	// perhaps not begun: gVisor writes the replies to a burst only when TCP settles.
	admitted map[netip.Addr]bool
	dirty    atomic.Bool // the turn has to call clearAdmitted

	// For neighbors_managed.go: gVisor's entries that are not static, and those of them that are
	// resolved.
	dynamic    map[Neighbor]bool
	manageable map[Neighbor]tcpip.LinkAddress
	managed    map[Neighbor]*managedNeighbor
	limit      int // of managed
	timer      *timers.Timer
}

// A Neighbor identifies an entry of the neighbour table. Neighbors are comparable.
type Neighbor struct {
	nic  tcpip.NICID
	addr tcpip.Address
}

// String returns the IP address of the neighbour.
func (k Neighbor) String() string { return k.addr.String() }

func (k Neighbor) ip() netip.Addr { return gv.IP(k.addr) }

const maxUnresolved = 60

var _ stack.NUDDispatcher = (*neighbors)(nil)

func (n *neighbors) OnNeighborAdded(id tcpip.NICID, e stack.NeighborEntry) { n.update(id, e) }

func (n *neighbors) OnNeighborChanged(id tcpip.NICID, e stack.NeighborEntry) { n.update(id, e) }

func (n *neighbors) OnNeighborRemoved(id tcpip.NICID, e stack.NeighborEntry) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.unresolved, Neighbor{id, e.Addr})
	delete(n.resolved, Neighbor{id, e.Addr})
	delete(n.dynamic, Neighbor{id, e.Addr})
	delete(n.manageable, Neighbor{id, e.Addr})
	delete(n.managed, Neighbor{id, e.Addr})
	n.dirty.Store(true)
	n.setMAC(Neighbor{id, e.Addr}, "")
	delete(n.macs, Neighbor{id, e.Addr})
}

// isKnown reports whether gVisor has an entry for a neighbour.
func (n *neighbors) isKnown(k Neighbor) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.resolved[k] || n.unresolved[k] || n.dynamic[k]
}

// setMAC records the link address of a neighbour. The caller holds n.mu.
func (n *neighbors) setMAC(k Neighbor, mac tcpip.LinkAddress) {
	if old := n.macs[k]; old != "" && old != mac {
		n.events.NeighborChanged()
	}
	n.macs[k] = mac
}

// update records the state of an entry. An unreachable neighbour counts as not resolved,
// because the next packet to it starts address resolution again.
func (n *neighbors) update(id tcpip.NICID, e stack.NeighborEntry) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.resolved == nil {
		n.resolved, n.unresolved = map[Neighbor]bool{}, map[Neighbor]bool{}
		n.dynamic, n.manageable = map[Neighbor]bool{}, map[Neighbor]tcpip.LinkAddress{}
		n.macs = map[Neighbor]tcpip.LinkAddress{}
	}
	n.dirty.Store(true)
	key := Neighbor{id, e.Addr}
	n.setMAC(key, e.LinkAddr)
	delete(n.admitted, gv.IP(e.Addr))
	delete(n.unresolved, key)
	delete(n.resolved, key)
	switch e.State {
	case stack.Incomplete:
		n.unresolved[key] = true
	case stack.Unknown, stack.Unreachable:
	default:
		n.resolved[key] = true
	}
	if e.State == stack.Static {
		return
	}
	n.dynamic[key] = true
	delete(n.manageable, key)
	if n.resolved[key] {
		n.manageable[key] = e.LinkAddr
	}
}

// onLink are the prefixes on the link of an interface.
type onLink struct {
	nic      tcpip.NICID
	prefixes []netip.Prefix
}

// setPrefixes replaces the prefixes on the link of an interface.
func (n *neighbors) setPrefixes(id tcpip.NICID, prefixes []netip.Prefix) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for k := range n.links {
		if n.links[k].nic == id {
			n.links[k].prefixes = prefixes
			return
		}
	}
	n.links = append(n.links, onLink{id, prefixes})
}

// mayResolve reports whether the limit of next hops allows a packet to an address: the
// address is behind a router, is resolved already, or can be one more to resolve. In the last
// case mayResolve adds it to admitted, so the packet must be sent in this turn.
func (n *neighbors) mayResolve(a netip.Addr) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	a = a.Unmap().WithZone("")
	if !n.isOnLink(a) || n.isResolved(a) || n.admitted[a] {
		return true
	}
	if len(n.unresolved)+len(n.admitted) >= maxUnresolved {
		return false
	}
	if n.admitted == nil {
		n.admitted = map[netip.Addr]bool{}
	}
	n.admitted[a] = true
	n.dirty.Store(true)
	return true
}

// needsResolution reports whether an address is on a link, and its link address is not known.
func (n *neighbors) needsResolution(a netip.Addr) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	a = a.Unmap().WithZone("")
	return n.isOnLink(a) && !n.isResolved(a)
}

func (n *neighbors) isResolved(a netip.Addr) bool {
	for _, l := range n.links {
		if n.resolved[Neighbor{l.nic, gv.Address(a)}] {
			return true
		}
	}
	return false
}

func (n *neighbors) isOnLink(a netip.Addr) bool {
	if a.IsMulticast() {
		return false
	}
	for _, l := range n.links {
		for _, p := range l.prefixes {
			if p.Contains(a) {
				return true
			}
		}
	}
	return a.IsLinkLocalUnicast()
}

// clearAdmitted clears admitted: after TCP has settled, gVisor resolves all next hops that it
// needs. It reports whether there are entries for manage.
func (n *neighbors) clearAdmitted() (crowded bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.admitted)
	crowded = n.isCrowded()
	n.dirty.Store(crowded)
	return crowded
}

// MayResolve reports whether the limit of unresolved next hops allows a packet to an address. If the address needs
// resolution, MayResolve reserves a place for it until EndTurn, so the caller must send the packet in this turn.
func (m *Manager) MayResolve(a netip.Addr) bool { return m.neighbors.mayResolve(a) }

// NeedsResolution reports whether an address is on-link and its MAC address is unknown.
func (m *Manager) NeedsResolution(a netip.Addr) bool { return m.neighbors.needsResolution(a) }

// Resolving returns the neighbours whose address resolution is in progress. gVisor queues the packets to them. Any goroutine
// may call Resolving.
func (m *Manager) Resolving() []Neighbor {
	m.neighbors.mu.Lock()
	defer m.neighbors.mu.Unlock()
	return sortedNeighbors(m.neighbors.unresolved)
}

// ForgetNeighbors removes the resolved neighbours of an interface. It is how a follower reacts to Events.Moved.
func (m *Manager) ForgetNeighbors(nic tcpip.NICID) { m.neighbors.forget(nic) }

// endTurn ends the reservations of mayResolve, and takes over entries before gVisor's table would evict some that are in use.
func (n *neighbors) endTurn() {
	if n.clearAdmitted() {
		n.manage()
	}
}
