package gate

import "time"

// roundTime is the pause between two rounds of the worker while packets arrive. A handover must be in place
// before the client repeats its SYN after a second, and a watch before it repeats a segment after 200 ms.
const roundTime = 100 * time.Millisecond

// listingTime is the shortest pause between two listings of the host's connections.
const listingTime = time.Second

// A schedule holds the earliest times of the worker's periodic tasks.
type schedule struct{ round, strays, listing time.Time }

// run is the worker. While packets arrive, it reads the witness once in a round, and leaves the rest to the
// cores. After a round without any, it sleeps until the alarm rings.
func (g *Gate) run() {
	var next schedule
	timer := time.NewTimer(0)
	defer timer.Stop()
	for {
		select {
		case <-g.closed:
			return
		case <-g.wake:
		case <-timer.C:
		}
		if isIdle := g.work(&next, time.Now()); isIdle {
			timer.Stop()
		} else {
			timer.Reset(time.Until(next.round))
		}
	}
}

// work does what is due, and reports whether the worker needs no timer.
func (g *Gate) work(next *schedule, now time.Time) (isIdle bool) {
	beginsRound := !now.Before(next.round)
	hasGroups := false
	if beginsRound {
		next.round = now.Add(roundTime)
		hasGroups = g.watchGroups()
		g.beginRound()
	} else if g.awaitsRawCopies() {
		g.readAll()
	}
	g.decideHeld()
	g.sendRefusals()
	if !now.Before(next.strays) && g.answerStrays() {
		next.strays = now.Add(roundTime / 2)
	}
	if beginsRound && !now.Before(next.listing) {
		next.listing = now.Add(listingTime)
		g.checkSuspects()
		g.listOldConns()
	}
	g.apply()

	isIdle = beginsRound && g.endRound(hasGroups)
	switch {
	case g.alarm == nil:
	case isIdle:
		g.alarm.arm(g.witness.sockets())
	case g.awaitsRawCopies():
		g.alarm.arm(g.witness.rawSockets())
	}
	return isIdle
}

func (g *Gate) awaitsRawCopies() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.syns.early) > 0 || len(g.closedPorts) > 0
}

func (g *Gate) beginRound() {
	queuesAreEmpty := g.readAll()
	now := g.lock()
	defer g.mu.Unlock()
	g.adoptAddrs(now)
	g.expireForwarded(now)
	if g.witness != nil {
		g.findTranslated(queuesAreEmpty, now)
		g.findOverflow(now)
		g.expireEarly(now)
	}
}

// endRound reports whether nothing has happened since the last round, and nothing is left for the next one.
func (g *Gate) endRound(hasGroups bool) (isIdle bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	e := &g.evidence
	hasStrays := g.strays.reported != nil || len(g.strays.forwarded) > 0
	hasWork := len(g.syns.early) > 0 || hasStrays || e.suspects != nil || e.tapIsLossy || g.addrs.hasNew
	awaitsListing := time.Since(e.lastHandover) < handshakeTime+2*listingTime
	e.isIdle = !e.hasPackets && !hasWork && !awaitsListing && !hasGroups
	e.hasPackets = false
	return e.isIdle
}
