package stack

import (
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// All cores reserve ports in one table of gVisor's. That allows a reusable port to any number of streams, so the rule of
// isTaken needs a table too.

// A binding is the address of a stream that the program has bound.
type binding struct {
	s         *socket
	at, peer  netip.AddrPort // the peer is set by a dial
	listening bool
	perCore   bool // of a LibOS of one core, and not dialed: the other cores may listen there too
}

// excludes reports whether a stream of another core cannot have the binding n beside b.
func (b binding) excludes(n binding) bool {
	switch {
	case !n.s.overlaps(n.at.Addr().Unmap(), b.s, b.at.Addr().Unmap()):
		return false
	case n.peer.IsValid():
		return n.peer == b.peer
	}
	return !(b.perCore && n.perCore) && (b.listening || !n.s.reuseSet)
}

// hasBindings reports whether s is a stream of the program on a host with several cores.
func (s *socket) hasBindings() bool {
	return s.h.core != nil && s.network.Stream() && s.endpointOnly != nil && !s.isCopy()
}

// claimPort reports whether no stream of another core excludes the binding, and then records it.
func (s *socket) claimPort(n binding) bool {
	if !s.hasBindings() || n.at.Port() == 0 {
		return true
	}
	c := s.h.core
	c.mu.Lock()
	defer c.mu.Unlock()
	n.s, n.perCore = s, !s.forAllCores && !n.peer.IsValid()
	if slices.ContainsFunc(c.bound[n.at.Port()], func(b binding) bool { return b.s.h != s.h && b.excludes(n) }) {
		return false
	}
	c.rebind(s, n)
	return true
}

// updateClaim records the address that a socket has after a bind, a listen or a close.
func (s *socket) updateClaim() {
	s.updateSharedPort()
	var n binding
	if !s.closed && s.hasBindings() {
		n = binding{s: s, at: s.name(s.localAddress()), listening: s.listening(), perCore: !s.forAllCores}
	} else if s.claimed == 0 {
		return
	}
	s.h.core.mu.Lock()
	defer s.h.core.mu.Unlock()
	s.h.core.rebind(s, n)
}

// rebind replaces the binding of s by n, or by none if n has no port. c.mu is held.
func (c *cores) rebind(s *socket, n binding) {
	if c.bound[s.claimed] = slices.DeleteFunc(c.bound[s.claimed], func(b binding) bool { return b.s == s }); len(c.bound[s.claimed]) == 0 {
		delete(c.bound, s.claimed)
	}
	if s.claimed = n.at.Port(); s.claimed != 0 {
		c.bound[s.claimed] = append(c.bound[s.claimed], n)
	}
}

// isBound reports whether the program has bound a stream to a port.
func (c *cores) isBound(port uint16) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.bound[port]) > 0
}

// choosePort binds a stream that is about to dial, and has no port yet, to one whose answers arrive at its core, if the device
// reports that. No other core chooses the same port for that peer. If the chosen ports are all taken, gVisor chooses.
func (s *socket) choosePort(to tcpip.FullAddress) {
	h, local, peer := s.h, s.localAddress(), gv.IP(to.Addr)
	if h.core == nil {
		return
	}
	if h.core.awaitsOthers.Store(true); local.Port != 0 { // at least the answer of ARP may arrive elsewhere
		return
	}
	r, err := h.st.FindRoute(to.NIC, tcpip.Address{}, gv.Address(peer), gv.Protocol(peer), false)
	if err != nil {
		return // the dial fails with the reason
	}
	id := stack.TransportEndpointID{LocalAddress: r.LocalAddress(), RemoteAddress: r.RemoteAddress(), RemotePort: to.Port}
	nic, n, spreader := r.OutgoingNIC(), len(h.core.all), hal.Spreader(nil)
	r.Release()
	if i := h.linkOf(nic); i != nil && i.shared().queues >= n {
		spreader, _ = hal.As[hal.Spreader](i.shared().Device)
	}
	first, last := h.st.PortRange()
	reuses := s.ep.SocketOptions().GetReuseAddress()
	s.ep.SocketOptions().SetReuseAddress(true) // connections to other peers may have the port too
	for range 32 * n {
		id.LocalPort = first + uint16(h.st.InsecureRNG().Intn(int(last-first)+1))
		core := -1
		if spreader != nil {
			core = spreader.QueueOf(netip.AddrPortFrom(peer, to.Port), netip.AddrPortFrom(gv.IP(id.LocalAddress), id.LocalPort))
		}
		if core < 0 {
			core = int(h.core.hints.hash(id) % uint64(n))
		}
		if core%n == h.core.index && h.flows.find(id) == nil && h.st.FindTransportEndpoint(gv.Protocol(peer), tcp.ProtocolNumber, id, nic) == nil &&
			!h.core.isBound(id.LocalPort) && s.ep.Bind(tcpip.FullAddress{Port: id.LocalPort}) == nil {
			return
		}
	}
	s.ep.SocketOptions().SetReuseAddress(reuses)
}
