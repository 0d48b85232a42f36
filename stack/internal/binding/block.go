package binding

import (
	"math/bits"
	"sync"
	"sync/atomic"

	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"gvisor.dev/gvisor/pkg/tcpip"
)

// This file keeps the dials of different cores from the one lock of the PortManager. The
// PortManager needs to know a connection only to refuse a bind to its port. So a dial from a port
// to which no socket was ever bound stays hidden from it, and a bind first reveals the connections
// that it may meet.

// blockPorts is the number of ports in a block. The ephemeral ports fill 194 blocks, so even among
// 64 cores a dial seldom waits for another.
const blockPorts = 256

// A block has the connections on Ringtail's TCP from consecutive local ports, except those of
// listeners.
type block struct {
	mu        sync.Mutex                  // only the PortManager's lock is taken while it is held
	conns     map[bridge.FlowKey]portBits // by the key with the first of 64 local ports
	everBound [blockPorts / 64]uint64     // a bit for each port; such a port has no hidden connection
	hasHidden atomic.Bool                 // false if no connection is hidden; also read without mu
	_         [12]byte                    // fills the cache line
}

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

// mayHide reports whether a new connection from a port of b may be hidden. The caller holds b.mu
// until it has added the connection.
func (t *Table) mayHide(b *block, port uint16) bool {
	if b.everBound[port%blockPorts/64]&bitOf(port) != 0 {
		return false
	}
	// RevealAll writes and reads these two in the opposite order. So either the connection is not
	// hidden, or RevealAll waits for b.mu and reveals it.
	if !b.hasHidden.Load() {
		b.hasHidden.Store(true)
	}
	return t.revealing.Load() == 0
}

// reveal enters the hidden connections of a block in the PortManager. The caller holds b.mu.
func (t *Table) reveal(b *block) {
	if !b.hasHidden.Load() {
		return
	}
	for first, p := range b.conns {
		for ; p.hidden != 0; p.hidden &= p.hidden - 1 {
			port := first.LocalPort() + uint16(bits.TrailingZeros64(p.hidden))
			key := first.WithLocalPort(port)
			// The reservation cannot fail, because no other reservation has these addresses.
			t.ports.ReserveTuple(reservation(key.ID(), holdFor(p.reusable&bitOf(port) != 0)))
		}
		b.conns[first] = p
	}
	b.hasHidden.Store(false)
}

// RevealAll enters all connections in the PortManager, and also all new ones until the caller calls
// done. Call it before gVisor's TCP chooses a port, or binds an endpoint without the Table.
func (t *Table) RevealAll() (done func()) {
	t.revealing.Add(1)
	for i := range t.blocks {
		if b := &t.blocks[i]; b.hasHidden.Load() {
			b.mu.Lock()
			t.reveal(b)
			b.mu.Unlock()
		}
	}
	return func() { t.revealing.Add(-1) }
}

// markBound reveals the connections of a port, and keeps later ones from being hidden.
func (t *Table) markBound(port uint16) {
	b := t.lockBlock(port)
	defer b.mu.Unlock()
	if word := &b.everBound[port%blockPorts/64]; *word&bitOf(port) == 0 {
		*word |= bitOf(port)
		t.reveal(b)
	}
}

// BindEndpoint binds a TCP endpoint by gVisor's rules alone, and is for the host's own endpoints. A
// direct call of ep.Bind could take the port of a connection.
func (t *Table) BindEndpoint(ep tcpip.Endpoint, at tcpip.FullAddress) tcpip.Error {
	if at.Port != 0 {
		t.markBound(at.Port)
		return ep.Bind(at)
	}
	done := t.RevealAll()
	defer done()
	if err := ep.Bind(at); err != nil {
		return err
	}
	local, _ := ep.GetLocalAddress() // no endpoint returns an error
	t.markBound(local.Port)
	return nil
}
