package binding

import (
	"math"
	"math/bits"
	"sync"

	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// This file keeps the dials of different cores from the one lock of the PortManager. The
// PortManager needs to know a connection only to refuse a bind to its port. So a dial from a port
// to which no socket was ever bound stays hidden from it, and a bind first reveals the connections
// of its port.

// blockPorts is the number of ports in a block. The ephemeral ports fill 194 blocks, so even among
// 64 cores a dial seldom waits for another.
const blockPorts = 256

// A block has the connections on Ringtail's TCP from consecutive local ports, except those that
// peers have opened.
type block struct {
	mu        sync.Mutex                  // only the PortManager's lock is taken while it is held
	conns     map[bridge.FlowKey]portBits // by the key with the first of 64 local ports
	everBound portSet                     // such a port has no hidden connection
	_         [16]byte                    // fills the cache line
}

// A portSet has a bit for each port of a block.
type portSet [blockPorts / 64]uint64

func (s *portSet) word(port uint16) *uint64 { return &s[port%blockPorts/64] }
func (s *portSet) has(port uint16) bool     { return *s.word(port)&bitOf(port) != 0 }

// portBits describes the connections between two addresses and a remote port. Each field has a bit
// for each of 64 local ports.
type portBits struct{ inUse, reusable, hidden uint64 }

func bitOf(port uint16) uint64 { return 1 << (port % 64) }

// split returns the key of a connection's portBits, and the connection's bit.
func split(key *bridge.FlowKey) (first bridge.FlowKey, bit uint64) {
	return key.WithLocalPort(key.LocalPort() &^ 63), bitOf(key.LocalPort())
}

func (t *Table) lockBlock(port uint16) *block {
	b := &t.blocks[port/blockPorts]
	b.mu.Lock()
	return b
}

func (b *block) has(key *bridge.FlowKey) bool {
	first, bit := split(key)
	return b.conns[first].inUse&bit != 0
}

func (b *block) add(key *bridge.FlowKey, hold Hold, isHidden bool) {
	first, bit := split(key)
	p := b.conns[first]
	p.inUse |= bit
	if hold.IsReusable() {
		p.reusable |= bit
	}
	if isHidden {
		p.hidden |= bit
	}
	if b.conns == nil {
		b.conns = map[bridge.FlowKey]portBits{}
	}
	b.conns[first] = p
}

func (b *block) remove(key *bridge.FlowKey) (wasHidden bool) {
	first, bit := split(key)
	p := b.conns[first]
	if p.inUse&^bit == 0 {
		delete(b.conns, first)
	} else {
		b.conns[first] = portBits{p.inUse &^ bit, p.reusable &^ bit, p.hidden &^ bit}
	}
	return p.hidden&bit != 0
}

// portsIn returns the ports of the connections whose local address is in a scope.
func (b *block) portsIn(s scope) (used portSet) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for first, p := range b.conns {
		local := first.Local()
		if s.overlaps(scope{addr: local, ipv4: local.Is4(), ipv6: local.Is6()}) {
			*used.word(first.LocalPort()) |= p.inUse
		}
	}
	return used
}

// reveal enters the hidden connections from some ports of a block in the PortManager, and keeps
// later connections from these ports from being hidden. The caller holds b.mu.
func (t *Table) reveal(b *block, ports portSet) {
	for i := range ports {
		b.everBound[i] |= ports[i]
	}
	for first, p := range b.conns {
		revealed := p.hidden & *ports.word(first.LocalPort())
		if revealed == 0 {
			continue
		}
		p.hidden &^= revealed
		b.conns[first] = p
		for ; revealed != 0; revealed &= revealed - 1 {
			port := first.LocalPort() + uint16(bits.TrailingZeros64(revealed))
			key := first.WithLocalPort(port)
			// The reservation cannot fail, because no other reservation has these addresses.
			t.ports.ReserveTuple(reservation(key.ID(), holdFor(p.reusable&bitOf(port) != 0)))
		}
	}
}

// RevealAll enters all present and future connections in the PortManager. Call it before gVisor's
// TCP chooses a port, or binds an endpoint without the Table.
func (t *Table) RevealAll() {
	var all portSet
	for i := range all {
		all[i] = math.MaxUint64
	}
	for i := range t.blocks {
		b := &t.blocks[i]
		b.mu.Lock()
		t.reveal(b, all)
		b.mu.Unlock()
	}
}

// markBound reveals the connections of a port, and keeps later ones from being hidden.
func (t *Table) markBound(port uint16) {
	b := t.lockBlock(port)
	defer b.mu.Unlock()
	if !b.everBound.has(port) {
		var only portSet
		*only.word(port) = bitOf(port)
		t.reveal(b, only)
	}
}

// BindEndpoint binds a TCP endpoint of st by gVisor's rules alone, and is for the host's own
// endpoints. A direct call of ep.Bind could take the port of a connection.
func (t *Table) BindEndpoint(st *stack.Stack, ep tcpip.Endpoint, at tcpip.FullAddress) tcpip.Error {
	if at.Port == 0 {
		return t.bindAnyPort(st, ep, at)
	}
	t.markBound(at.Port)
	return ep.Bind(at)
}
