package stack

import (
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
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
	mu         sync.Mutex
	unresolved map[neighbor]bool              // address resolution is under way
	resolved   map[neighbor]bool              // packets can be sent at once
	macs       map[neighbor]tcpip.LinkAddress // the latest ones; empty: not known
	moved      func()                         // called when a link address changes; may be nil
	links      []onLink
	// admitted are next hops that mayResolve has allowed, and whose resolution has
	// perhaps not begun: gVisor writes the replies to a burst only when TCP settles.
	admitted map[netip.Addr]bool
	dirty    atomic.Bool // the turn has to call clearAdmitted

	// For addr_neighbors_managed.go: gVisor's entries that are not static, and those of them that are
	// resolved.
	dynamic    map[neighbor]bool
	manageable map[neighbor]tcpip.LinkAddress
	managed    map[neighbor]*managedNeighbor
	limit      int // of managed
	timer      *timers.Timer
}

type neighbor struct {
	nic  tcpip.NICID
	addr tcpip.Address
}

const maxUnresolved = 60

var _ stack.NUDDispatcher = (*neighbors)(nil)

func (n *neighbors) OnNeighborAdded(id tcpip.NICID, e stack.NeighborEntry) { n.update(id, e) }

func (n *neighbors) OnNeighborChanged(id tcpip.NICID, e stack.NeighborEntry) { n.update(id, e) }

func (n *neighbors) OnNeighborRemoved(id tcpip.NICID, e stack.NeighborEntry) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.unresolved, neighbor{id, e.Addr})
	delete(n.resolved, neighbor{id, e.Addr})
	delete(n.dynamic, neighbor{id, e.Addr})
	delete(n.manageable, neighbor{id, e.Addr})
	delete(n.managed, neighbor{id, e.Addr})
	n.dirty.Store(true)
	n.setMAC(neighbor{id, e.Addr}, "")
	delete(n.macs, neighbor{id, e.Addr})
}

// isKnown reports whether gVisor has an entry for a neighbour.
func (n *neighbors) isKnown(k neighbor) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.resolved[k] || n.unresolved[k] || n.dynamic[k]
}

// beingResolved returns the neighbours whose address resolution is under way. Packets to them wait in gVisor.
func (n *neighbors) beingResolved() []neighbor {
	n.mu.Lock()
	defer n.mu.Unlock()
	return sortedNeighbors(n.unresolved)
}

// setMAC records the link address of a neighbour. The caller holds n.mu.
func (n *neighbors) setMAC(k neighbor, mac tcpip.LinkAddress) {
	if old := n.macs[k]; old != "" && old != mac && n.moved != nil {
		n.moved()
	}
	n.macs[k] = mac
}

// update records the state of an entry. An unreachable neighbour counts as not resolved,
// because the next packet to it starts address resolution again.
func (n *neighbors) update(id tcpip.NICID, e stack.NeighborEntry) {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.resolved == nil {
		n.resolved, n.unresolved = map[neighbor]bool{}, map[neighbor]bool{}
		n.dynamic, n.manageable = map[neighbor]bool{}, map[neighbor]tcpip.LinkAddress{}
		n.macs = map[neighbor]tcpip.LinkAddress{}
	}
	n.dirty.Store(true)
	key := neighbor{id, e.Addr}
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
		if n.resolved[neighbor{l.nic, gv.Address(a)}] {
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
// needs. It reports whether there are entries for manageNeighbors.
func (n *neighbors) clearAdmitted() (crowded bool) {
	n.mu.Lock()
	defer n.mu.Unlock()
	clear(n.admitted)
	crowded = n.isCrowded()
	n.dirty.Store(crowded)
	return crowded
}

// admit checks a received packet against the host's limits. The bridge calls it for every
// packet that is meant for gVisor. If it returns a reason, the bridge drops the packet and counts
// it under that.
func (h *Host) admit(p *offload.Headers) (drop string) {
	if p.Version == 0 {
		return "" // ARP resolves next hops and needs none
	}
	if h.closing && !isDiscovery(p) {
		return dropClosed // replies would keep the devices busy, and Close waits until they are idle
	}
	h.limitArriving(p)
	isSYN := p.Proto == uint8(header.TCPProtocolNumber) && p.TCPFlags&(flagSYN|flagACK) == flagSYN
	if isSYN && !p.Fragment && !h.mayOpen(p.Src) && !h.isForwarded(p) {
		return dropConnections
	}
	// A reply would need a next hop. Neighbour discovery is always admitted,
	// because it resolves next hops.
	if !isDiscovery(p) && !h.neighbors.mayResolve(p.Src) {
		return dropUnresolved
	}
	return ""
}

// isForwarded reports whether a received packet is for another host, and this one forwards it. Filters of foreign code may
// redirect such a packet to this host, so with these it returns false.
func (h *Host) isForwarded(p *offload.Headers) bool {
	if h.foreignFilters {
		return false
	}
	network := gv.Protocol(p.Dst)
	return h.st.CheckLocalAddress(0, network, gv.Address(p.Dst)) == 0 &&
		slices.ContainsFunc(h.interfaces, func(i *iface) bool { return h.forwards(i, network) })
}

// The drop reasons of admit.
const (
	dropClosed      = "closed"
	dropConnections = "connection-limit"
	dropUnresolved  = "unresolved-next-hops"
)

// isDiscovery reports whether p is a message of RFC 4861.
func isDiscovery(p *offload.Headers) bool {
	return p.Version == 6 && p.Proto == uint8(header.ICMPv6ProtocolNumber) && !p.Fragment &&
		p.ICMPType >= uint8(header.ICMPv6RouterSolicit) && p.ICMPType <= uint8(header.ICMPv6RedirectMsg)
}

const (
	flagSYN = uint8(header.TCPFlagSyn)
	flagACK = uint8(header.TCPFlagAck)
)
