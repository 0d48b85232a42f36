package steer

import (
	"net/netip"
	"slices"
	"sync"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// All cores reserve ports in one table of gVisor's. That table allows a reusable port to any number of TCP sockets, while
// Linux refuses a bind beside a listener. So the sockets that the program has bound are in a table here too.

// A Binding is the address of a TCP socket that the program has bound.
type Binding struct {
	Socket    uint64         // its number, which is unique in the host
	At, Peer  netip.AddrPort // the peer is set by a dial
	DualStack bool           // its IPv6 wildcard includes IPv4
	Reuses    bool           // the program has set api.ReuseAddr
	Listening bool
	PerCore   bool // of a LibOS of one core, and not dialed: the other cores may listen there too

	core int
}

// Overlaps reports whether two bindings to the same port have an address in common.
func (b Binding) Overlaps(o Binding) bool {
	return b.At.Addr().Unmap() == o.At.Addr().Unmap() || b.covers(o) || o.covers(b)
}

// covers reports whether b has a wildcard that includes the address of o.
func (b Binding) covers(o Binding) bool {
	own := b.At.Addr().Unmap()
	return own.IsUnspecified() && (own.Is4() == o.At.Addr().Unmap().Is4() || own.Is6() && b.DualStack)
}

// excludes reports whether a socket cannot have the binding n beside b. The sockets of one core are that core's business.
func (b Binding) excludes(n Binding) bool {
	switch {
	case b.core == n.core || !b.Overlaps(n):
		return false
	case n.Peer.IsValid():
		return n.Peer == b.Peer
	}
	return !(b.PerCore && n.PerCore) && (b.Listening || !n.Reuses)
}

type bindings struct {
	mu     sync.Mutex // a leaf
	byPort map[uint16][]Binding
}

// A Claim is a socket's place in the table of bindings. The zero value has none.
type Claim struct{ port uint16 }

// Claim reports whether no socket of another core excludes a binding, and then records it in place of c.
func (m *Member) Claim(c *Claim, b Binding) bool {
	if m.isAlone() || b.At.Port() == 0 {
		return true
	}
	t := &m.group.bindings
	t.mu.Lock()
	defer t.mu.Unlock()
	b.core = m.index
	if slices.ContainsFunc(t.byPort[b.At.Port()], func(o Binding) bool { return o.excludes(b) }) {
		return false
	}
	t.replace(c, b)
	return true
}

// Rebind records a binding in place of c without a check. A binding without a port only removes c.
func (m *Member) Rebind(c *Claim, b Binding) {
	if m.isAlone() || c.port == 0 && b.At.Port() == 0 {
		return
	}
	t := &m.group.bindings
	t.mu.Lock()
	defer t.mu.Unlock()
	b.core = m.index
	t.replace(c, b)
}

// replace is called with t.mu held.
func (t *bindings) replace(c *Claim, b Binding) {
	if t.byPort[c.port] = slices.DeleteFunc(t.byPort[c.port], func(o Binding) bool { return o.Socket == b.Socket }); len(t.byPort[c.port]) == 0 {
		delete(t.byPort, c.port)
	}
	if c.port = b.At.Port(); c.port != 0 {
		t.byPort[c.port] = append(t.byPort[c.port], b)
	}
}

func (t *bindings) has(port uint16) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	return len(t.byPort[port]) > 0
}

// ChoosePort binds a TCP endpoint that is about to dial, and has no port yet, to a port whose replies arrive at this core, if
// the device reports that. No other core chooses the same port for that peer. If the chosen ports are all taken, gVisor chooses.
func (m *Member) ChoosePort(ep tcpip.Endpoint, to tcpip.FullAddress) {
	if m.isAlone() {
		return
	}
	m.awaitsOthers.Store(true) // at least the ARP reply may arrive elsewhere
	if local, _ := ep.GetLocalAddress(); local.Port != 0 {
		return
	}
	g, peer := m.group, gv.IP(to.Addr)
	r, err := m.st.FindRoute(to.NIC, tcpip.Address{}, gv.Address(peer), gv.Protocol(peer), false)
	if err != nil {
		return // the dial fails with the reason
	}
	id := stack.TransportEndpointID{LocalAddress: r.LocalAddress(), RemoteAddress: r.RemoteAddress(), RemotePort: to.Port}
	nic, n, spreader := r.OutgoingNIC(), len(g.members), hal.Spreader(nil)
	r.Release()
	if d := g.deviceOf(nic); d != nil && d.queues >= n {
		spreader, _ = hal.As[hal.Spreader](d.Device)
	}
	first, last := m.st.PortRange()
	reuses := ep.SocketOptions().GetReuseAddress()
	ep.SocketOptions().SetReuseAddress(true) // connections to other peers may have the port too
	for range 32 * n {
		id.LocalPort = first + uint16(m.st.InsecureRNG().Intn(int(last-first)+1))
		core := -1
		if spreader != nil {
			core = spreader.QueueOf(netip.AddrPortFrom(peer, to.Port), netip.AddrPortFrom(gv.IP(id.LocalAddress), id.LocalPort))
		}
		if core < 0 {
			core = int(g.hints.hash(id) % uint64(n))
		}
		if core%n == m.index && !m.core.HasFlow(id) && m.st.FindTransportEndpoint(gv.Protocol(peer), tcp.ProtocolNumber, id, nic) == nil &&
			!g.bindings.has(id.LocalPort) && ep.Bind(tcpip.FullAddress{Port: id.LocalPort}) == nil {
			return
		}
	}
	ep.SocketOptions().SetReuseAddress(reuses)
}
