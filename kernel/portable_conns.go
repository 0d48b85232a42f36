package kernel

import "slices"

// Conns returns a snapshot of every open socket, in the order in which they were made. Package net reports only their
// addresses.
func (p *portable) Conns() []Conn {
	p.mu.Lock()
	defer p.mu.Unlock()
	var sockets []*portableSocket
	for s := range p.sockets {
		if !s.closed {
			sockets = append(sockets, s)
		}
	}
	slices.SortFunc(sockets, func(a, b *portableSocket) int { return int(a.number) - int(b.number) })
	all := make([]Conn, 0, len(sockets))
	for _, s := range sockets {
		c := Conn{Network: s.network.String(), Local: s.name(), Peer: s.peer}
		switch {
		case s.listening:
			c.State = "LISTEN"
		case s.tcp != nil:
			c.State = "ESTABLISHED"
			c.idle = !s.accepted && s.writes.op == nil && s.writes.ops.Len() == 0
		}
		all = append(all, c)
	}
	return all
}
