package gate

import "github.com/ringtail-net/ringtail/internal/contract/sharedaddr"

// A closed port keeps its sink for the connections that remain. The sink is then bound to the interface, so the
// kernel itself refuses the clients of other interfaces and of the loopback addresses. The gate refuses the rest.

// A refusal is a SYN that has reached a closed port.
type refusal struct {
	conn sharedaddr.Conn
	seq  uint32
}

// refuse makes the worker reset a SYN for a closed port, unless another process listens. g.mu is held.
func (g *Gate) refuse(c sharedaddr.Conn, seq uint32) {
	if g.isClosed(c) && g.disown(c, seq) && len(g.syns.refused) < maxHeld {
		g.syns.refused = append(g.syns.refused, refusal{c, seq})
		g.wakeWorker()
	}
}

// isClosed reports whether no process listens on a port of the gate for a connection. g.mu is held.
func (g *Gate) isClosed(c sharedaddr.Conn) bool {
	for _, p := range g.ports[c.Local.Port()] {
		if p.scope.Covers(c.Local.Addr()) && p.hasListener() {
			return false
		}
	}
	return true
}

// sendRefusals resets the refused SYNs. The worker calls it.
func (g *Gate) sendRefusals() {
	g.mu.Lock()
	refused := g.syns.refused
	g.syns.refused = nil
	g.mu.Unlock()
	for _, r := range refused {
		if g.owners.find(r.conn) != owned { // a transparent proxy may have received the SYN
			g.resetter.reset(r.conn, 0, r.seq+1)
		}
	}
}
