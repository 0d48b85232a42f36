package gate

import (
	"errors"
	"iter"
	"maps"
	"net/netip"
	"slices"
	"time"
)

// A Port is a listening socket of the kernel, whose connections the host may take. After the socket's close it
// is a closed port, which protects the remaining connections.
type Port struct {
	scope Scope

	// Gate.applying guards the following fields.
	sink         *sink       // nil if the kernel serves the port for good
	socket       int         // the program's, while it listens
	sharesSocket bool        // the program has set ReusePort
	rendezvous   *rendezvous // nil unless other processes can join through this one

	// The following fields change under both Gate.applying and Gate.mu.
	group       *group // nil until the port is published or joined
	isListening bool
	isGuest     bool // see members_linux.go

	// Gate.mu guards the following fields.
	isCarried   bool // the device receives for the port
	hasOldConns bool // the sink is needed even before the port is carried
	mayBeClosed bool // the kernel has let no SYN in, and the log has not said so
	lastSYN     time.Time
	takenBackAt time.Time // when the last handover has ended
	handover    handover
	old         oldConns
	applied     steering // the program in the kernel

	version, synVersion uint64 // of the board, when applied was set
}

// IsUsable reports whether the host can carry the port. If not, the gate has logged why.
func (p *Port) IsUsable() bool { return p.sink != nil }

func (p *Port) isWatched() bool { return p.isCarried || p.isGuest }

// Carry lets the host take the new connections of some usable ports. The device must receive for them.
func (g *Gate) Carry(ports ...*Port) {
	defer g.apply()
	if g.bypass != nil {
		return
	}
	g.applying.Lock()
	defer g.applying.Unlock()
	err := g.updateWitness(ports)

	now := g.lock()
	defer g.mu.Unlock()
	for _, p := range ports {
		if err != nil {
			g.log.warn(now, servesPort, "listen on fewer ports, or raise net.core.optmem_max",
				"port", p.scope.String(), "reason", "the port does not fit a socket filter: "+err.Error())
			continue
		}
		p.isCarried = true
		g.outdate(p)
	}
}

// StopListening closes a port. The other processes on the port get its new connections. The caller must then call
// Linger or Remove.
func (g *Gate) StopListening(p *Port) {
	defer g.apply()
	g.applying.Lock()
	defer g.applying.Unlock()
	g.mu.Lock()
	defer g.mu.Unlock()
	p.isListening = false
	p.handover = handover{}
	p.old = oldConns{}
	for _, other := range g.overlapping(p.scope) {
		if other != p || p.group != nil { // a port of its own is usually removed at once
			g.outdate(other)
		}
	}
}

// Linger prepares a closed port for the time until its connections have ended. New clients are refused, and
// other processes may listen. It may be called again.
func (g *Gate) Linger(p *Port) {
	defer g.apply()
	g.applying.Lock()
	defer g.applying.Unlock()
	if p.sink == nil {
		return
	}
	g.publish(p, nil)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.outdate(p)
}

// Remove gives a port up. Unless another process holds it, the kernel then resets the connections that the host
// still has. It may be called again.
func (g *Gate) Remove(p *Port) {
	g.applying.Lock()
	defer g.applying.Unlock()
	if p.sink == nil {
		return
	}
	g.mu.Lock()
	p.isListening = false
	p.isCarried = false
	p.isGuest = true
	g.outdate(p)
	g.mu.Unlock()
	g.dropGuests(p.scope)
}

// drop closes the gate's part of a port. g.applying is held.
func (g *Gate) drop(p *Port) {
	g.mu.Lock()
	number := p.scope.Addr.Port()
	g.ports[number] = slices.DeleteFunc(g.ports[number], func(other *Port) bool { return other == p })
	if len(g.ports[number]) == 0 {
		delete(g.ports, number)
	}
	group := p.group
	p.group = nil
	delete(g.outdated, p)
	delete(g.closedPorts, p)
	g.strays.isOutdated = true // the worker removes the port from the filters
	g.wakeWorker()
	g.mu.Unlock()

	p.sink.close()
	p.sink = nil
	p.rendezvous.close() // after the sink, so that a process that finds no name finds the port free
	if group != nil {
		group.leave()
	}
}

// allPorts yields the usable ports. g.mu or g.applying is held.
func (g *Gate) allPorts() iter.Seq[*Port] {
	return func(yield func(*Port) bool) {
		for _, list := range g.ports {
			for _, p := range list {
				if !yield(p) {
					return
				}
			}
		}
	}
}

// outdate makes the worker, or an earlier call of apply, replace a port's program. g.mu is held.
func (g *Gate) outdate(p *Port) {
	if slices.Contains(g.ports[p.scope.Addr.Port()], p) {
		g.outdated[p] = struct{}{}
		g.wakeWorker()
	}
}

func (g *Gate) outdateAll() {
	for p := range g.allPorts() {
		g.outdate(p)
	}
}

// steeringOf returns the steering that a port should have. g.mu is held.
func (g *Gate) steeringOf(p *Port) steering {
	if g.failed || !p.isCarried && !p.hasOldConns {
		return steering{}
	}
	covered := func(addrs []netip.Addr) []uint32 {
		addrs = slices.DeleteFunc(slices.Clone(addrs), func(addr netip.Addr) bool { return !p.scope.Covers(addr) })
		return digests(addrs[:min(len(addrs), maxAddrs)])
	}
	awaitsCarry := !p.isWatched() && p.group == nil // in a group, the board knows whether anybody takes SYNs
	forwardedPorts, forwardedAcks := g.forwardedOf(p)
	return steering{
		forwardedPorts: forwardedPorts,
		forwardedAcks:  forwardedAcks,
		addrs:          covered(g.addrs.adopted),
		formerAddrs:    covered(g.addrs.former),
		clients:        digests(append(p.handover.activeClients(), g.bypassed.list...)),
		wholePort:      p.handover.port.isActive || awaitsCarry,
		old:            p.old,
	}
}

// apply brings the programs in the kernel up to date.
func (g *Gate) apply() {
	g.applying.Lock()
	defer g.applying.Unlock()

	g.mu.Lock()
	outdated := slices.Collect(maps.Keys(g.outdated))
	g.mu.Unlock()
	for _, p := range outdated {
		g.steer(p)
	}
	for _, p := range outdated {
		g.dropGuests(p.scope)
	}

	g.mu.Lock()
	updatesWitness := g.strays.isOutdated && g.witness != nil
	var peers []netip.Addr
	if g.bypassed.isOutdated {
		g.bypassed.isOutdated = false
		peers = slices.Clone(g.bypassed.list)
	}
	g.mu.Unlock()

	var err error
	if updatesWitness {
		err = g.updateWitness(nil)
	}
	if peers != nil {
		err = errors.Join(err, g.bypass.SetKernelPeers(peers))
	}
	if err != nil {
		g.log.warn(time.Now(), "the host cannot change a filter, so some clients may get no response",
			"raise net.core.optmem_max", "error", err)
	}
}

// steer brings the program and the sink of a port up to date. g.applying is held.
func (g *Gate) steer(p *Port) {
	if p.sink == nil {
		return
	}
	if p.group != nil {
		if err := p.group.lock(); err != nil { // the port stays outdated
			g.log.warn(time.Now(), "the host cannot change a shared port", "continue or stop that process", "port", p.scope.String(), "error", err)
			return
		}
	}
	g.mu.Lock()
	delete(g.outdated, p)
	s, r := g.steeringOf(p), g.roleOf(p)
	g.mu.Unlock()
	var version, synVersion uint64
	if p.group != nil {
		b := p.group.board
		b.post(p.group.seat, r, wishFor(s))
		version = b.version.Load()
		if p.hasOtherMembers() || !r.takes { // otherwise the list of old connections is complete
			s = b.steering()
		}
		synVersion = b.announce(s)
		r.covers = b.coverers.Load() != 0
	}
	err := p.sink.steer(s)
	g.place(p, r.covers)
	if p.group != nil {
		p.group.unlock()
	}

	// The old program has handled the queued SYNs, so they must be judged by it. The kernel queues a SYN
	// before it runs the program.
	g.readAll()
	now := g.lock()
	defer g.mu.Unlock()
	p.version = version
	p.synVersion = synVersion
	if err == nil {
		p.applied = s
		return
	}
	if p.handover.isPinned && p.sink.steer(steering{}) == nil { // new clients matter more than the old ones
		p.applied = steering{}
	}
	g.pin(p, cause{"the kernel refuses the port's BPF program: " + err.Error(), "raise net.core.optmem_max, and listen again"}, now)
}

// place binds the sink of a port to the right interface. isCovered is true if a wider listener's sink does its job.
// g.applying and the group's lock are held.
func (g *Gate) place(p *Port, isCovered bool) {
	isClosed := !p.hasListener()
	var err error
	switch {
	case p.isListening:
		home := interfaceOf(p.socket)
		err = p.sink.moveTo(home, home)
	case !isClosed: // a member that listens has placed it
	case isCovered || g.bypass != nil: // nothing needs it, and it would swallow the SYNs of local clients
		err = p.sink.moveTo(nowhereIndex, g.index)
	default:
		err = p.sink.moveTo(g.index, g.index)
	}
	if err != nil {
		g.log.warn(time.Now(), "some clients of a port may get no response", "keep CAP_NET_RAW", "port", p.scope.String(), "error", err)
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	_, wasClosed := g.closedPorts[p]
	if isClosed {
		g.closedPorts[p] = struct{}{}
	} else {
		delete(g.closedPorts, p)
	}
	if isClosed != wasClosed {
		g.strays.isOutdated = true
		g.wakeWorker()
	}
}

// updateWitness makes the witness watch the carried ports and some more. g.applying is held.
func (g *Gate) updateWitness(more []*Port) error {
	g.mu.Lock()
	var numbers, closed []uint32
	for p := range g.closedPorts {
		closed = append(closed, uint32(p.scope.Addr.Port()))
	}
	for p := range g.allPorts() {
		if p.isWatched() {
			numbers = append(numbers, uint32(p.scope.Addr.Port()))
		}
	}
	acks := slices.Clone(g.strays.watched)
	g.strays.isOutdated = false
	g.mu.Unlock()

	for _, p := range more {
		numbers = append(numbers, uint32(p.scope.Addr.Port()))
	}
	return g.witness.watch(numbers, closed, acks)
}
