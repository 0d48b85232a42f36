package gate

import (
	"errors"
	"time"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// heldSYNs are the SYNs that the cores could not decide about.
type heldSYNs struct {
	// early has the SYNs that have not passed yet. The device gets its copy some microseconds before the
	// kernel lets a SYN in, so most of those that stay here have been dropped.
	early map[subject]heldSYN
	ready []heldSYN // these have passed, and wait for the worker

	refused []refusal // these are for closed ports, and wait for the worker too
}

type heldSYN struct {
	conn  sharedaddr.Conn
	seq   uint32
	since time.Time
	retry func()
}

// maxHeld limits each kind of held SYNs.
const maxHeld = 4096

// Admit implements [sharedaddr.Gate].
func (g *Gate) Admit(c sharedaddr.Conn, seq uint32) sharedaddr.Verdict {
	now := g.lock()
	defer g.mu.Unlock()
	p := g.portOf(c.Local)
	if p == nil {
		return sharedaddr.Declined
	}
	if !p.isListening {
		if g.bypass != nil { // otherwise the witness reports the SYN, if the kernel lets it in
			g.refuse(c, seq)
		}
		return sharedaddr.Declined
	}
	g.catchUp(p)
	verdict := g.admit(p, c, seq, now)
	if verdict == sharedaddr.Admitted {
		g.memory.add(g.memory.conn(c), ofHost)
	}
	return verdict
}

func (g *Gate) admit(p *Port, c sharedaddr.Conn, seq uint32, now time.Time) sharedaddr.Verdict {
	syn := g.memory.segment(c, seq)
	known := g.factsOf(p, c, syn, now)
	if known&(approved|declined) != 0 {
		g.memory.remove(syn, approved|declined) // the worker's decision does not cover a retransmission
		if known&declined == 0 && !g.isKernels(known) && g.isForHost(p, c) {
			return sharedaddr.Admitted
		}
		return sharedaddr.Declined
	}
	verdict := g.judge(p, c, known, now) // every member does, so that each learns of the causes of handovers
	if !p.answers(c) {
		return sharedaddr.Declined
	}
	return verdict
}

// judge decides about a SYN as far as that needs no question to the kernel.
func (g *Gate) judge(p *Port, c sharedaddr.Conn, known facts, now time.Time) sharedaddr.Verdict {
	if known&passed == 0 {
		return sharedaddr.Undecided
	}
	path, ok := g.routes.Known(c.Client())
	if !ok || path.Stale {
		return sharedaddr.Undecided
	}
	g.follow(p, c, path, now)
	if path.Way != sharedaddr.ByHost || g.isKernels(known) || !g.isForHost(p, c) {
		return sharedaddr.Declined
	}
	if known&offered != 0 || !g.memory.has(g.memory.client(c), unclaimed) {
		return sharedaddr.Undecided
	}
	return sharedaddr.Admitted
}

// isKernels reports whether the kernel may answer a SYN. A Bypass has probably taken the SYN away from the
// kernel, and the worker checks that.
func (g *Gate) isKernels(known facts) bool { return known&offered != 0 && g.bypass == nil }

// factsOf returns the facts about a SYN that the device has received.
func (g *Gate) factsOf(p *Port, c sharedaddr.Conn, syn subject, now time.Time) facts {
	known := g.memory.get(syn)
	switch {
	case g.bypass != nil:
		known |= g.factsOfPassing(p, c)
	case known&(passed|arrived) != passed|arrived:
		g.memory.add(syn, arrived) // the tap does not find a SYN behind an extension header
		if known&passed == 0 {
			g.read(c.Local.Addr().Is6(), now)
		}
		known = g.memory.get(syn)
	}
	return known
}

// isForHost reports whether the host serves a client's new connections. While a handover begins or ends,
// either the kernel serves them, or they are not answered.
func (g *Gate) isForHost(p *Port, c sharedaddr.Conn) bool {
	if g.bypass != nil {
		return !g.bypassed.has(c.Peer.Addr())
	}
	return !p.handover.has(c.Peer.Addr()) && p.applied.sinksSYN(c.Local.Addr(), c.Peer.Addr())
}

// Hold implements [sharedaddr.Gate].
func (g *Gate) Hold(c sharedaddr.Conn, seq uint32, retry func()) {
	now := g.lock()
	defer g.mu.Unlock()
	h := heldSYN{conn: c, seq: seq, since: now, retry: retry}
	syn := g.memory.segment(c, seq)
	switch {
	case g.bypass != nil || g.memory.has(syn, passed):
		g.makeReady(h, now)
	case len(g.syns.early) < maxHeld: // otherwise the kernel drops a flood, and probably this SYN too
		if len(g.syns.early) == 0 {
			g.syns.early = map[subject]heldSYN{}
			g.wakeWorker()
		}
		g.syns.early[syn] = h
	}
}

var errTooManyHeld = errors.New("too many new clients wait for the answers about their routes")

// makeReady gives a SYN to the worker.
func (g *Gate) makeReady(h heldSYN, now time.Time) {
	if len(g.syns.ready) < maxHeld {
		g.syns.ready = append(g.syns.ready, h)
		g.wakeWorker()
	} else if p := g.portOf(h.conn.Local); p != nil {
		g.fallBehind(p, errTooManyHeld, now)
	}
}

// decideHeld decides about the SYNs that are ready. The worker calls it.
func (g *Gate) decideHeld() {
	g.mu.Lock()
	ready := g.syns.ready
	g.syns.ready = nil
	g.mu.Unlock()
	for _, h := range ready {
		g.decide(h)
	}
}

func (g *Gate) decide(h heldSYN) {
	c := h.conn
	isForHost := g.askRoute(c) && !g.isClaimed(c)

	g.lock()
	if isForHost {
		g.memory.add(g.memory.segment(c, h.seq), approved)
		g.memory.add(g.memory.client(c), unclaimed)
	} else {
		g.memory.add(g.memory.segment(c, h.seq), declined)
	}
	g.mu.Unlock()
	h.retry()
}

// isClaimed reports whether another socket has received a SYN, such as the socket of a transparent proxy.
// If the kernel does not report the owner, the host serves the client, since it could serve no client otherwise.
func (g *Gate) isClaimed(c sharedaddr.Conn) bool {
	owner := g.owners.find(c)
	if owner == unknown && !g.owners.hasWarned {
		g.owners.hasWarned = true
		g.log.warn(time.Now(), "the kernel does not tell which sockets it has, so the host does not notice a transparent proxy, "+
			"and does not reset the clients of an earlier process", "modprobe tcp_diag")
	}
	return owner == owned
}

// askRoute asks the kernel for the route back to a client, and follows the answer.
func (g *Gate) askRoute(c sharedaddr.Conn) (isForHost bool) {
	path, err := g.routes.Find(c.Client())
	now := g.lock()
	defer g.mu.Unlock()
	p := g.portOf(c.Local)
	switch {
	case p == nil || !p.isListening:
		return false
	case err != nil:
		g.fallBehind(p, err, now)
		return false
	}
	g.follow(p, c, path, now)
	return path.Way == sharedaddr.ByHost && g.isForHost(p, c)
}

// earlyTime is how long a SYN may take from the device to the raw socket.
const earlyTime = 100 * time.Millisecond

// expireEarly forgets the SYNs that the kernel has not let in. g.mu is held.
func (g *Gate) expireEarly(now time.Time) {
	for syn, h := range g.syns.early {
		if now.Sub(h.since) < earlyTime {
			continue
		}
		delete(g.syns.early, syn)
		p := g.portOf(h.conn.Local)
		if p == nil {
			continue
		}
		p.handover.excuse(h.conn.Peer.Addr())
		if p.mayBeClosed {
			p.mayBeClosed = false
			g.log.warn(now, "the kernel drops or redirects SYNs for a port on which it has not let a client in yet",
				"if this client should be served, open the port in the firewall", "port", p.scope.String(), "client", h.conn.Peer.Addr())
		}
	}
}
