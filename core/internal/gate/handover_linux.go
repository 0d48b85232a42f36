package gate

import (
	"net/netip"
	"time"
)

// A handover records which new connections of a port the kernel serves instead of the host. The zero value
// leaves all to the host.
//
// The gate keeps watching the SYNs that it has handed over. So it knows whether the cause is still there, and
// takes a client back only when one of its SYNs has shown no cause. An idle port therefore needs no timer, and
// a client that connects rarely does not wait for the handover each time.
type handover struct {
	clients  map[netip.Addr]*lease
	port     lease
	isPinned bool // the port stays with the kernel, whatever its SYNs show

	// victim is the client whose connection the firewall has rejected, if that is why the port is pinned.
	victim netip.Addr
}

// maxClients is the number of clients that a port hands over one by one. Each of them waits once for the
// retransmission of its SYN. If there are more, the cause probably concerns most clients.
const maxClients = 16

// A lease is the handover of one client, or of a whole port.
type lease struct {
	isActive  bool
	lastCause time.Time
	patience  time.Duration // how long the cause must have been absent before the lease ends
}

// The patience of a lease doubles whenever its cause returns soon.
const (
	minPatience = 2 * time.Second
	maxPatience = time.Minute
)

// renew records the cause, and reports whether that has made the lease active.
func (l *lease) renew(now time.Time) (began bool) {
	if !l.isActive {
		if now.Sub(l.lastCause) > 2*maxPatience {
			l.patience = 0
		}
		l.patience = min(max(2*l.patience, minPatience), maxPatience)
		l.isActive = true
		began = true
	}
	l.lastCause = now
	return began
}

// end ends the lease if its cause has been absent for long enough, and reports whether it has done so.
func (l *lease) end(now time.Time) bool {
	if !l.isActive || now.Sub(l.lastCause) < l.patience {
		return false
	}
	l.isActive = false
	return true
}

// An extent says what a call has handed over or taken back.
type extent uint8

const (
	nothing extent = iota
	oneClient
	wholePort
)

// giveClient hands a client over. If too many clients have a lease, it hands the port over instead.
func (h *handover) giveClient(client netip.Addr, now time.Time) extent {
	if !h.makeRoom(client, now) {
		return h.givePort(now)
	}
	l := h.clients[client]
	if l == nil {
		l = new(lease)
		h.clients[client] = l
	}
	if l.renew(now) && !h.port.isActive {
		return oneClient
	}
	return nothing
}

// makeRoom reports whether a client has a lease or can get one. It may remove a lease that is not in use.
func (h *handover) makeRoom(client netip.Addr, now time.Time) bool {
	if h.clients == nil {
		h.clients = map[netip.Addr]*lease{}
	}
	if h.clients[client] != nil || len(h.clients) < maxClients {
		return true
	}
	for other, l := range h.clients {
		if !l.isActive || now.Sub(l.lastCause) > maxPatience {
			delete(h.clients, other)
			return true
		}
	}
	return false
}

// givePort hands all new connections over.
func (h *handover) givePort(now time.Time) extent {
	if h.port.renew(now) {
		return wholePort
	}
	return nothing
}

// pin is like givePort, but takeBack has no effect afterwards.
func (h *handover) pin(now time.Time) {
	h.givePort(now)
	h.isPinned = true
}

// excuse records that the firewall has dropped a SYN of a client. If the client is the victim, it was banned,
// and the firewall may well leave the other connections alone. The port can then be taken back.
func (h *handover) excuse(client netip.Addr) {
	if client == h.victim {
		h.isPinned = false
		h.victim = netip.Addr{}
	}
}

// takeBack records that the host could have carried a SYN of a client.
func (h *handover) takeBack(client netip.Addr, now time.Time) extent {
	if h.isPinned {
		return nothing
	}
	taken := nothing
	if l := h.clients[client]; l != nil && l.end(now) {
		taken = oneClient
	}
	if h.port.end(now) {
		taken = wholePort
	}
	return taken
}

// has reports whether the kernel serves a client's new connections.
func (h *handover) has(client netip.Addr) bool {
	l := h.clients[client]
	return h.port.isActive || (l != nil && l.isActive)
}

// activeClients returns the clients that have been handed over one by one.
func (h *handover) activeClients() (list []netip.Addr) {
	for client, l := range h.clients {
		if l.isActive {
			list = append(list, client)
		}
	}
	return list
}
