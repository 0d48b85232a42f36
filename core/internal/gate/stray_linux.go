package gate

import (
	"slices"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// A segment that the host does not know may belong to the kernel, to a proxy, or to a client that the firewall
// keeps out. Or its connection has ended with an earlier process, and the client needs a reset. The gate sends
// one only if neither the kernel nor another process has the connection, and the segment has passed the firewall.
//
// The raw sockets do not receive every segment. So the gate adds the segment's acknowledgement number to their
// filter, and waits for the retransmission. That number stays the same while nobody answers.

// strays holds the state for the segments that the host does not know.
type strays struct {
	reported   map[sharedaddr.Conn]stray // the last segment of each connection since the worker's last round
	watched    []uint32                  // the acknowledgement numbers in the filter, the oldest first
	forwarded  []forwarded               // the oldest first
	isOutdated bool                      // the filter has older numbers
}

type stray struct{ seq, ack uint32 }

// maxStrays limits strays.reported and strays.watched.
const maxStrays = 512

// Stray implements [sharedaddr.Gate].
func (g *Gate) Stray(c sharedaddr.Conn, seq, ack uint32) {
	g.lock()
	defer g.mu.Unlock()
	s := &g.strays
	if !g.disown(c, ack) {
		return
	}
	if len(s.reported) >= maxStrays || g.portOf(c.Local) == nil || g.memory.has(g.memory.conn(c), ofKernel) {
		return
	}
	if s.reported == nil {
		s.reported = map[sharedaddr.Conn]stray{}
		g.wakeWorker()
	}
	s.reported[c] = stray{seq, ack}
}

// answerStrays resets or watches the reported connections. It reports whether there were any. The worker calls it.
func (g *Gate) answerStrays() (hadStrays bool) {
	g.mu.Lock()
	reported := g.strays.reported
	g.strays.reported = nil
	g.mu.Unlock()
	if reported == nil {
		return false
	}
	g.readAll()
	for c, s := range reported {
		if g.needsReset(c, s) {
			g.resetter.reset(c, s.ack, s.seq)
		}
	}
	return true
}

func (g *Gate) needsReset(c sharedaddr.Conn, s stray) bool {
	owner := g.owners.find(c)
	if g.bypass != nil { // the kernel's routing replaces the firewall
		path, err := g.routes.Find(c.Client())
		return owner != owned && err == nil && path.Way != sharedaddr.Refused
	}

	now := g.lock()
	defer g.mu.Unlock()
	switch p := g.portOf(c.Local); {
	case p == nil:
	case owner != unowned:
		g.memory.add(g.memory.conn(c), ofKernel)
	case p.mayCarryCookie(c, now):
		g.forward(p, c, s.ack, now)
	case g.memory.has(g.memory.segment(c, s.ack), strayPassed):
		return true
	default:
		g.strays.watch(s.ack)
	}
	return false
}

func (s *strays) watch(ack uint32) {
	if slices.Contains(s.watched, ack) {
		return
	}
	if len(s.watched) == maxStrays {
		s.watched = s.watched[1:]
	}
	s.watched = append(s.watched, ack)
	s.isOutdated = true
}
