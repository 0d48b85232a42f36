package steer

import (
	"iter"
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

// ExpectReplies is called before a dial, whose replies may arrive at other cores: at least that of ARP.
func (m *Member) ExpectReplies() {
	if !m.isAlone() {
		m.awaitsOthers.Store(true)
	}
}

// ArrivesHere reports whether the packets of a connection through an interface arrive at this core. If the device does not report
// that, a hash decides, so no two cores prefer the same addresses.
func (m *Member) ArrivesHere(id stack.TransportEndpointID, nic tcpip.NICID) bool {
	if m.isAlone() {
		return true
	}
	g, n, core := m.group, len(m.group.members), -1
	if d := g.deviceOf(nic); d != nil && d.queues >= n {
		if s, ok := hal.As[hal.Spreader](d.Device); ok {
			core = s.QueueOf(netip.AddrPortFrom(gv.IP(id.RemoteAddress), id.RemotePort), netip.AddrPortFrom(gv.IP(id.LocalAddress), id.LocalPort))
		}
	}
	if core < 0 {
		core = int(g.hints.hash(id) % uint64(n))
	}
	return core%n == m.index
}

// Ports returns some random ports for a dial from an address, which may be empty. The replies arrive at this core, and none of
// its connections to that peer has the port. There are none if the host has one core, or no route.
func (m *Member) Ports(from tcpip.Address, to tcpip.FullAddress) iter.Seq[uint16] {
	return func(yield func(uint16) bool) {
		if m.isAlone() {
			return
		}
		peer := gv.IP(to.Addr)
		r, err := m.st.FindRoute(to.NIC, from, gv.Address(peer), gv.Protocol(peer), false)
		if err != nil {
			return
		}
		id, nic := stack.TransportEndpointID{LocalAddress: r.LocalAddress(), RemoteAddress: r.RemoteAddress(), RemotePort: to.Port}, r.OutgoingNIC()
		r.Release()
		first, last := m.st.PortRange()
		for range 32 * len(m.group.members) {
			id.LocalPort = first + uint16(m.st.InsecureRNG().Intn(int(last-first)+1))
			if m.ArrivesHere(id, nic) && !m.core.HasFlow(id) && m.st.FindTransportEndpoint(gv.Protocol(peer), tcp.ProtocolNumber, id, nic) == nil &&
				!m.group.bindings.has(id.LocalPort) && !yield(id.LocalPort) {
				return
			}
		}
	}
}
