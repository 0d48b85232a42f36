package gate

import (
	"errors"
	"slices"
	"time"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// This file reads the witness, and finds the causes of handovers in what it has seen.

// evidence is what the reads of the witness have left for the worker.
type evidence struct {
	isIdle     bool // the worker sleeps without a timer
	hasPackets bool // a packet was read since the worker's last round
	hasBacklog bool // a read has filled its batch since then
	tapIsLossy bool // the raw sockets may still hold SYNs that the tap has dropped
	rawDrops   uint32

	lastHandover time.Time

	unpaired []sighting                   // the SYNs that have passed, but had not arrived when they were read
	suspects map[sharedaddr.Conn]struct{} // the kernel has rejected a segment of these, which may be the host's
}

// A sighting is a SYN that the kernel has let in.
type sighting struct {
	conn sharedaddr.Conn
	syn  subject
}

// maxEvidence limits evidence.unpaired and evidence.suspects. If a cause lasts, it leaves new evidence.
const maxEvidence = 256

// maxBatches limits the batches that one call of read takes from a socket, because the cores wait for g.mu.
const maxBatches = 8

// read reads the raw socket of one IP version, and then the tap, which therefore has had all those SYNs. It
// reports whether it has emptied both. g.mu is held.
func (g *Gate) read(is6 bool, now time.Time) (isEmpty bool) {
	e := &g.evidence
	known := len(e.unpaired)
	rawIsEmpty := g.drain(func() int {
		return g.witness.readRaw(is6, func(s segment, isLocal bool) { g.notePassed(s, isLocal, now) })
	})
	tapIsEmpty := g.drain(func() int {
		return g.witness.readTap(g.noteArrived, func(c sharedaddr.Conn) { g.noteRejected(c, now) })
	})
	hasArrived := func(s sighting) bool { return g.memory.has(s.syn, arrived) }
	e.unpaired = e.unpaired[:known+len(slices.DeleteFunc(e.unpaired[known:], hasArrived))]
	e.unpaired = e.unpaired[:min(len(e.unpaired), maxEvidence)]
	if e.isIdle && e.hasPackets { // the alarm does not ring for a packet that a core has read first
		e.isIdle = false
		g.wakeWorker()
	}
	return rawIsEmpty && tapIsEmpty
}

// drain calls readBatch until the socket is empty, or maxBatches times.
func (g *Gate) drain(readBatch func() int) (isEmpty bool) {
	for range maxBatches {
		n := readBatch()
		if n > 0 {
			g.evidence.hasPackets = true
		}
		if n < batchLen {
			return true
		}
		g.evidence.hasBacklog = true
	}
	return false
}

// readAll reads all sockets of the witness to their ends, unless a flood refills them for long. It reports
// whether it has reached the ends.
func (g *Gate) readAll() (isEmpty bool) {
	const maxRounds = 64
	if g.witness == nil {
		return true
	}
	for range maxRounds {
		now := g.lock()
		isEmpty4 := g.read(false, now)
		isEmpty6 := g.read(true, now)
		g.mu.Unlock()
		if isEmpty4 && isEmpty6 {
			return true
		}
	}
	return false
}

func (g *Gate) noteArrived(s segment) { g.memory.add(g.memory.segment(s.received(), s.seq), arrived) }

func (g *Gate) notePassed(s segment, isLocal bool, now time.Time) {
	c := s.received()
	p := g.portOf(c.Local)
	if p == nil {
		return
	}
	if s.flags != flagSYN {
		g.memory.add(g.memory.segment(c, s.ack), strayPassed)
		return
	}
	if !p.isListening || isLocal {
		g.refuse(c, s.seq)
		return
	}
	p.lastSYN = now
	p.mayBeClosed = false
	syn := g.memory.segment(c, s.seq)
	known := g.factsOfPassing(p, c)
	if known&offered == 0 && g.memory.has(syn, offered) { // the kernel may have answered an earlier copy
		g.memory.remove(syn, offered)
		g.memory.remove(g.memory.client(c), unclaimed)
	}
	g.memory.add(syn, known)
	if hasDigest(p.applied.addrs, c.Local.Addr()) { // the kernel serves the other addresses anyway
		g.evidence.unpaired = append(g.evidence.unpaired, sighting{c, syn})
	}
	if h, ok := g.syns.early[syn]; ok {
		delete(g.syns.early, syn)
		g.makeReady(h, now)
	}
}

// factsOfPassing returns the facts about a SYN that the kernel has just let in.
func (g *Gate) factsOfPassing(p *Port, c sharedaddr.Conn) facts {
	if p.knowsProgram() && g.isForHost(p, c) && p.applied.sinksSYN(c.Local.Addr(), c.Peer.Addr()) {
		return passed
	}
	return passed | offered
}

// findTranslated hands over the clients whose SYNs have passed without having arrived. It decides only if the
// queues have been read to their ends, and the tap has dropped nothing. g.mu is held.
func (g *Gate) findTranslated(queuesAreEmpty bool, now time.Time) {
	e := &g.evidence
	hasDropped := g.witness.tapHasDropped()
	if queuesAreEmpty && !hasDropped && !e.tapIsLossy {
		for _, s := range e.unpaired {
			if p := g.portOf(s.conn.Local); p != nil && !g.memory.has(s.syn, arrived) {
				g.giveClient(p, s.conn.Peer.Addr(), translated, now)
			}
		}
	}
	e.unpaired = e.unpaired[:0]
	e.tapIsLossy = hasDropped || (e.tapIsLossy && !queuesAreEmpty)
}

var errRawOverflow = errors.New("SYNs arrive faster than the host reads them")

// findOverflow hands over the busy ports if the raw sockets have had no room for a SYN. g.mu is held.
func (g *Gate) findOverflow(now time.Time) {
	e := &g.evidence
	drops := g.witness.rawDrops()
	hasOverflowed := e.hasBacklog && drops != e.rawDrops
	e.rawDrops = drops
	e.hasBacklog = false
	if !hasOverflowed {
		return
	}
	for p := range g.allPorts() {
		if now.Sub(p.lastSYN) < time.Second {
			g.fallBehind(p, errRawOverflow, now)
		}
	}
}

// noteRejected handles a reset or an ICMP error that the kernel has sent for a segment. Connection tracking
// never sees the host's segments, so a firewall may do that to every connection of the host. But it also does
// it to the segments of strangers.
func (g *Gate) noteRejected(c sharedaddr.Conn, now time.Time) {
	p := g.portOf(c.Local)
	switch e := &g.evidence; {
	case p == nil || !p.isListening || !g.isForHost(p, c):
	case g.memory.has(g.memory.conn(c), ofHost):
		g.pinForFirewall(p, c, now)
	case len(e.suspects) < maxEvidence:
		if e.suspects == nil {
			e.suspects = map[sharedaddr.Conn]struct{}{}
		}
		e.suspects[c] = struct{}{}
	}
}

// PeerReset implements [sharedaddr.Gate]. A client that the kernel has reset soon resets the host's end, which
// may happen before checkSuspects looks for the connection.
func (g *Gate) PeerReset(c sharedaddr.Conn) {
	g.lock()
	defer g.mu.Unlock()
	g.memory.add(g.memory.conn(c), ofHost)
}

// checkSuspects hands over each port on which the kernel has rejected an old connection of the host.
func (g *Gate) checkSuspects() {
	g.mu.Lock()
	suspects := g.evidence.suspects
	g.evidence.suspects = nil
	g.mu.Unlock()

	isOpen := map[sharedaddr.Conn]bool{}
	isListed := map[uint16]bool{}
	for suspect := range suspects {
		port := suspect.Local.Port()
		if isListed[port] {
			continue
		}
		isListed[port] = true
		for _, c := range g.host.Conns(port) {
			if _, ok := suspects[c]; ok {
				isOpen[c] = true
			}
		}
	}

	now := g.lock()
	defer g.mu.Unlock()
	for c := range suspects {
		if p := g.portOf(c.Local); p != nil && (isOpen[c] || g.memory.has(g.memory.conn(c), ofHost)) {
			g.pinForFirewall(p, c, now)
		}
	}
}
