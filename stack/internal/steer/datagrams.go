package steer

import (
	"slices"
	"sync"
	"sync/atomic"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// UDP sockets of several cores can share a port by api.ReuseAddr. As with one core, a datagram is for the socket that
// matches it best: a connected one, then one that is bound to its destination, then one that is bound to the wildcard.
// Among equal sockets that of the arrival core wins. gVisor knows only the sockets of its own core, so these are in a table.

// datagramSockets has the UDP sockets of all cores that may share their port. It is safe for concurrent use, and a lookup
// takes no lock.
type datagramSockets struct {
	cores  sync.Map                    // from a socket's addresses to a []int that is never changed: the core of each such socket
	counts [specificities]atomic.Int32 // of sockets; they save the lookups while all sockets are alike

	mu  sync.Mutex // a leaf; guards ids, which are by the number of the socket, and changes of cores
	ids map[uint64]stack.TransportEndpointID
}

// How specific the addresses of a socket are.
const (
	boundToWildcard = iota
	boundToAddress
	connectedToPeer
	specificities
)

func specificityOf(id stack.TransportEndpointID) int {
	switch {
	case id.RemoteAddress.Len() > 0:
		return connectedToPeer
	case id.LocalAddress.Len() > 0:
		return boundToAddress
	}
	return boundToWildcard
}

// set replaces the addresses of a socket of a core. Addresses without a port remove the socket.
func (t *datagramSockets) set(s uint64, core int, id stack.TransportEndpointID) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if old, ok := t.ids[s]; ok {
		cores := slices.Clone(t.coresOf(old))
		if at := slices.Index(cores, core); len(cores) > 1 {
			t.cores.Store(old, slices.Delete(cores, at, at+1))
		} else {
			t.cores.Delete(old)
		}
		t.counts[specificityOf(old)].Add(-1)
		delete(t.ids, s)
	}
	if id.LocalPort != 0 {
		if t.ids == nil {
			t.ids = map[uint64]stack.TransportEndpointID{}
		}
		t.ids[s] = id
		t.cores.Store(id, append(slices.Clone(t.coresOf(id)), core))
		t.counts[specificityOf(id)].Add(1)
	}
}

func (t *datagramSockets) coresOf(id stack.TransportEndpointID) []int {
	found, _ := t.cores.Load(id)
	cores, _ := found.([]int)
	return cores
}

// otherCore returns the core whose socket matches a datagram better than any socket of the arrival core, if there is one.
func (t *datagramSockets) otherCore(id stack.TransportEndpointID, arrival int) (core int, ok bool) {
	var best []int
	if t.counts[connectedToPeer].Load() > 0 {
		if best = t.coresOf(id); best == nil {
			anyAddress := id
			anyAddress.LocalAddress = tcpip.Address{}
			best = t.coresOf(anyAddress)
		}
	}
	if best == nil && t.counts[boundToAddress].Load() > 0 && t.counts[boundToWildcard].Load() > 0 {
		best = t.coresOf(stack.TransportEndpointID{LocalAddress: id.LocalAddress, LocalPort: id.LocalPort})
	}
	if best == nil || slices.Contains(best, arrival) {
		return 0, false
	}
	return best[len(best)-1], true // the newest, as in gVisor
}

// SetDatagramSocket records the addresses of the core's UDP socket with that number, which may share its port. The zero id
// removes the socket.
func (m *Member) SetDatagramSocket(number uint64, id stack.TransportEndpointID) {
	if !m.isAlone() {
		m.group.datagrams.set(number, m.index, id)
	}
}

// IsForOtherCore reports whether a socket of another core matches a datagram better than the sockets of this core.
func (m *Member) IsForOtherCore(id stack.TransportEndpointID) (ok bool) {
	if !m.isAlone() {
		_, ok = m.group.datagrams.otherCore(id, m.index)
	}
	return ok
}
