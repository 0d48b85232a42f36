package gate

import (
	"errors"
	"iter"
	"net/netip"
	"slices"
	"time"
)

// A Port is a listening socket of the kernel, whose connections the host may take.
type Port struct {
	scope Scope
	sink  *sink // nil if the kernel serves the port for good

	// Gate.mu guards the following fields.
	isCarried   bool // the device receives for the port
	isListening bool // otherwise the port only waits for the end of its connections
	mayBeClosed bool // the kernel has let no SYN in, and the log has not said so
	lastSYN     time.Time
	takenBackAt time.Time // when the last handover has ended
	handover    handover
	old         oldConns
	applied     steering // the program in the kernel
}

// IsUsable reports whether the host can carry the port. If not, the gate has logged why.
func (p *Port) IsUsable() bool { return p.sink != nil }

// Add adds a port for the bound socket fd, and calls listen, which must make that socket listen. The only
// error is that of listen. The kernel serves the port until Carry is called. The caller must remove the port
// before it closes the socket.
func (g *Gate) Add(scope Scope, fd int, listen func() error) (*Port, error) {
	g.applying.Lock()
	defer g.applying.Unlock()

	// A Bypass would take the packets of the connections that the kernel accepts before Carry.
	p := &Port{scope: scope, isListening: true, mayBeClosed: true, isCarried: g.bypass != nil}
	g.mu.Lock()
	hasFailed := g.failed
	p.applied = g.steeringOf(p)
	g.mu.Unlock()
	if hasFailed {
		return p, listen()
	}

	var err error
	if p.sink, err = openSink(fd, g.index, p.applied); err != nil {
		if err := listen(); err != nil {
			return nil, err // the sink has probably failed for the same reason
		}
		g.log.warn(time.Now(), servesPort, "remove that cause, and listen again",
			"port", scope.String(), "reason", "the kernel cannot be kept silent on the port: "+err.Error())
		return p, nil
	}
	if err := listen(); err != nil {
		p.sink.close()
		return nil, err
	}
	if err := p.sink.keepOthersOut(fd); err != nil {
		g.log.inform(time.Now(), "a socket with SO_REUSEPORT can bind a port of the host, and would get no connections",
			"port", scope.String(), "error", err)
	}

	g.mu.Lock()
	defer g.mu.Unlock()
	g.ports[scope.Port()] = append(g.ports[scope.Port()], p)
	g.outdate(p) // the addresses may have changed meanwhile
	return p, nil
}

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

// SetListening records whether the program listens on a port. While it does not, the gate refuses the clients
// that the host would have served. A new listen ends all handovers.
func (g *Gate) SetListening(p *Port, isListening bool) {
	g.mu.Lock()
	if isListening && !p.isListening {
		p.handover = handover{}
		p.old = oldConns{}
		g.outdate(p)
	}
	p.isListening = isListening
	g.mu.Unlock()
	g.apply()
}

// Remove leaves a port to the kernel, which then resets the connections that the host still has. It may
// be called again.
func (g *Gate) Remove(p *Port) {
	g.applying.Lock()
	defer g.applying.Unlock()
	if p.sink == nil {
		return
	}
	g.mu.Lock()
	number := p.scope.Port()
	g.ports[number] = slices.DeleteFunc(g.ports[number], func(other *Port) bool { return other == p })
	if len(g.ports[number]) == 0 {
		delete(g.ports, number)
	}
	p.isCarried = false
	delete(g.outdated, p)
	g.strays.isOutdated = true // the worker removes the port from the filters
	g.wakeWorker()
	g.mu.Unlock()
	p.sink.close()
	p.sink = nil
}

// allPorts yields the usable ports. g.mu is held.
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
	if slices.Contains(g.ports[p.scope.Port()], p) {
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
	if !p.isCarried || g.failed {
		return steering{}
	}
	covered := func(addrs []netip.Addr) []uint32 {
		addrs = slices.DeleteFunc(slices.Clone(addrs), func(addr netip.Addr) bool { return !p.scope.Covers(addr) })
		return digests(addrs[:min(len(addrs), maxAddrs)])
	}
	forwardedPorts, forwardedAcks := g.forwardedOf(p)
	return steering{
		forwardedPorts: forwardedPorts,
		forwardedAcks:  forwardedAcks,
		addrs:          covered(g.addrs.adopted),
		formerAddrs:    covered(g.addrs.former),
		clients:        digests(append(p.handover.activeClients(), g.bypassed.list...)),
		wholePort:      p.handover.port.isActive,
		old:            p.old,
	}
}

// apply brings the programs in the kernel up to date.
func (g *Gate) apply() {
	g.applying.Lock()
	defer g.applying.Unlock()

	g.mu.Lock()
	wanted := map[*Port]steering{}
	for p := range g.outdated {
		wanted[p] = g.steeringOf(p)
	}
	clear(g.outdated)
	updatesWitness := g.strays.isOutdated && g.witness != nil
	var peers []netip.Addr
	if g.bypassed.isOutdated {
		g.bypassed.isOutdated = false
		peers = slices.Clone(g.bypassed.list)
	}
	g.mu.Unlock()

	var err error
	for p, s := range wanted {
		g.steer(p, s)
	}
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

// steer replaces the program of a port. g.applying is held.
func (g *Gate) steer(p *Port, s steering) {
	err := p.sink.steer(s)
	// The old program has handled the queued SYNs, so they must be judged by it. The kernel queues a SYN
	// before it runs the program.
	g.readAll()
	now := g.lock()
	defer g.mu.Unlock()
	if err == nil {
		p.applied = s
		return
	}
	if p.handover.isPinned && p.sink.steer(steering{}) == nil { // new clients matter more than the old ones
		p.applied = steering{}
	}
	g.pin(p, cause{"the kernel refuses the port's BPF program: " + err.Error(), "raise net.core.optmem_max, and listen again"}, now)
}

// updateWitness makes the witness watch the carried ports and some more. g.applying is held.
func (g *Gate) updateWitness(more []*Port) error {
	g.mu.Lock()
	var numbers []uint32
	for p := range g.allPorts() {
		if p.isCarried {
			numbers = append(numbers, uint32(p.scope.Port()))
		}
	}
	acks := slices.Clone(g.strays.watched)
	g.strays.isOutdated = false
	g.mu.Unlock()

	for _, p := range more {
		numbers = append(numbers, uint32(p.scope.Port()))
	}
	return g.witness.watch(numbers, acks)
}
