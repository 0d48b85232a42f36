package tcpflow

import (
	"io"
	"math/bits"
	"sync"

	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/ports"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// Each flow reserves its port in gVisor's table, so a bind sees it. That table cannot tell which ports to a destination are
// free, except by trying each. It also lets two sockets with SO_REUSEADDR have the same addresses. Tuples fills both gaps.

// Tuples has the addresses and ports of the connections of all cores of a host, and the secrets of their initial sequence
// numbers and SYN cookies. The zero value is empty. It is safe for concurrent use once the Sets have started.
type Tuples struct {
	// The cores share the secret of cookies, because a client's ACK may arrive in another queue than its SYN.
	secret, cookieSecret tcpconn.Secret
	reopened             reopened

	mu    sync.Mutex                // a leaf
	inUse map[bridge.FlowKey]uint64 // a bit for each of 64 local ports, under the key of the first
}

func (t *Tuples) start(random io.Reader, cookieSecret tcpconn.Secret) {
	if t.inUse == nil {
		t.inUse, t.cookieSecret = map[bridge.FlowKey]uint64{}, cookieSecret
		io.ReadFull(random, t.secret[:])
	}
}

// set adds or removes a connection, and reports whether that has changed anything.
func (t *Tuples) set(key *bridge.FlowKey, inUse bool) bool {
	port := key.LocalPort()
	first, bit := key.WithLocalPort(port&^63), uint64(1)<<(port&63)
	t.mu.Lock()
	defer t.mu.Unlock()
	switch word := t.inUse[first]; {
	case inUse == (word&bit != 0):
		return false
	case word == bit:
		delete(t.inUse, first)
	default:
		t.inUse[first] = word ^ bit
	}
	return true
}

// free returns a bit for each of the 64 local ports from first on that no connection with the other addresses of key has.
func (t *Tuples) free(key *bridge.FlowKey, first uint16) uint64 {
	t.mu.Lock()
	defer t.mu.Unlock()
	return ^t.inUse[key.WithLocalPort(first)]
}

// A hold is how a connection has reserved its addresses.
type hold uint8

const (
	notHeld  hold = iota
	heldOnly      // no socket can bind the port
	heldOpen      // a socket with SO_REUSEADDR can
)

var networks = [...][]tcpip.NetworkProtocolNumber{{header.IPv4ProtocolNumber}, {header.IPv6ProtocolNumber}}

func reservation(id stack.TransportEndpointID, h hold) ports.Reservation {
	return ports.Reservation{
		Networks: networks[id.LocalAddress.Len()/header.IPv6AddressSize], Transport: header.TCPProtocolNumber, Addr: id.LocalAddress, Port: id.LocalPort,
		Dest: tcpip.FullAddress{Addr: id.RemoteAddress, Port: id.RemotePort}, Flags: ports.Flags{TupleOnly: h == heldOpen},
	}
}

// reserve reserves the addresses of a connection whose socket, or listener, has the local port already. It returns notHeld if
// another connection has them.
func (fs *Set) reserve(id stack.TransportEndpointID, reuses bool) hold {
	key, h := bridge.KeyOf(id), heldOnly
	if reuses {
		h = heldOpen
	}
	if !fs.tuples.set(&key, true) {
		return notHeld
	}
	if !fs.st.ReserveTuple(reservation(id, h)) {
		fs.tuples.set(&key, false)
		return notHeld
	}
	return h
}

// reserveUnbound is reserve for a port that no socket may be bound to.
func (fs *Set) reserveUnbound(id stack.TransportEndpointID, reuses bool) hold {
	key, r := bridge.KeyOf(id), reservation(id, heldOnly)
	if id.LocalPort == id.RemotePort && id.LocalAddress == id.RemoteAddress || !fs.tuples.set(&key, true) {
		return notHeld // the former would connect the socket to itself
	}
	if _, err := fs.st.ReservePort(fs.st.SecureRNG(), r, nil); err != nil {
		fs.tuples.set(&key, false)
		return notHeld
	}
	if !reuses {
		return heldOnly
	}
	fs.st.ReleasePort(r)
	fs.st.ReserveTuple(reservation(id, heldOpen)) // no other core can have taken the addresses: they are in fs.tuples
	return heldOpen
}

func (fs *Set) release(key *bridge.FlowKey, h hold) {
	if h != notHeld {
		fs.st.ReleasePort(reservation(key.ID(), h))
		fs.tuples.set(key, false)
	}
}

// randomPorts is how many random ports a dial tries before it searches all of them. With 64 cores, it finds a port of its
// own core in all but one of 3,000 dials.
const randomPorts = 512

// choosePort reserves an ephemeral port for a dial through an interface (RFC 6056, section 3.3.2). It prefers a port whose
// packets arrive at this core. If random ports fail, it takes the next free one from a random start (section 3.3.1), and skips
// those in use 64 at a time.
func (fs *Set) choosePort(id stack.TransportEndpointID, nic tcpip.NICID, reuses bool) (uint16, hold) {
	first, last := fs.st.PortRange()
	for range randomPorts {
		id.LocalPort = first + uint16(fs.handshakes.random.Uint64()%(uint64(last-first)+1))
		if !fs.env.ArrivesHere(id, nic) {
			continue
		}
		if h := fs.reserveUnbound(id, reuses); h != notHeld {
			return id.LocalPort, h
		}
	}
	key, block := bridge.KeyOf(id), id.LocalPort&^63
	for range 1 << 16 / 64 {
		for free := fs.tuples.free(&key, block); free != 0 && block|63 >= first && block <= last; free &= free - 1 {
			if id.LocalPort = block + uint16(bits.TrailingZeros64(free)); id.LocalPort < first || id.LocalPort > last {
				continue
			}
			if h := fs.reserveUnbound(id, reuses); h != notHeld {
				return id.LocalPort, h
			}
		}
		block += 64
	}
	return 0, notHeld
}
