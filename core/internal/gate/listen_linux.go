package gate

import (
	"errors"
	"fmt"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// This file adds listeners. A listener whose port is free gets a new sink. Otherwise the gate first joins all
// ports that overlap the listener's scope, so that no process resets the connections of another. Then:
//
//	the port with the same scope   the listener
//	is listening                   shares its socket, if both have ReusePort
//	is closed                      takes the place of the closed socket, beside the old sink
//	does not exist                 gets a new sink; the other ports must be closed

// inUse returns an error that explains an EADDRINUSE.
func inUse(reason, remedy string) error {
	return fmt.Errorf("%w (%s; %s)", unix.EADDRINUSE, reason, remedy)
}

const stopOther = "stop that process first"

var (
	errLacksCapability = errors.New("this process has given up CAP_NET_RAW")

	errNotShared    = inUse("another process listens on the port", "set SO_REUSEPORT in both processes")
	errOtherScope   = inUse("another listener has the port on overlapping addresses", "use the same network and address in both")
	errBypassShares = inUse("a host on afxdp: cannot share a port with another process", "use packet:, or "+stopOther)
	errStranger     = inUse("the port's holder runs without Ringtail, without SO_REUSEPORT, or not on packet: of this interface", stopOther)
)

// IsOffered reports whether a failed bind may succeed in Add or AddBeside, because the ports that overlap the scope
// are closed ones of this gate, or seem to be offered by other processes.
func (g *Gate) IsOffered(scope Scope) bool {
	g.mu.Lock()
	own := g.overlapping(scope)
	isListening := slices.ContainsFunc(own, func(p *Port) bool { return p.isListening })
	g.mu.Unlock()
	return !isListening && (len(own) > 0 || len(findRendezvous(g.index, scope)) > 0)
}

// Add makes a socket listen, and returns its port, which may be a closed one of this gate. The kernel or another
// process serves the port until Carry is called. The caller must call StopListening or Remove before it closes
// the socket. The error is that of the listener's functions, or wraps EADDRINUSE.
func (g *Gate) Add(l Listener) (p *Port, err error) {
	if l.Bind == nil {
		if p, err = g.addBeside(&l, nil); !errors.Is(err, unix.EADDRINUSE) {
			return p, err
		}
	}
	// Other processes may start and exit meanwhile. A guest needs a round to notice that it holds a port in vain.
	const lastPause = 2 * roundTime
	deadline := time.Now().Add(meetingTime)
	for pause := time.Millisecond; ; pause *= 4 {
		p, err = g.addWithOffers(&l, deadline)
		if !errors.Is(err, unix.EADDRINUSE) || pause > 2*lastPause || time.Now().After(deadline) {
			return p, err
		}
		time.Sleep(pause)
	}
}

// addWithOffers is one attempt to add a listener whose port is in use.
func (g *Gate) addWithOffers(l *Listener, deadline time.Time) (*Port, error) {
	var offers []*offer
	var failure error
	if g.witness != nil {
		offers, failure = collectOffers(g.index, l.Scope, deadline)
	}
	for _, o := range offers {
		defer o.close()
		if !l.ReusePort || o.scope != l.Scope { // this copy must not outlive the sender's listener
			closeAll(o.socket)
			o.socket = -1
		}
	}
	p, err := g.addBeside(l, offers)
	switch {
	case err != unix.EADDRINUSE:
		return p, err
	case failure != nil:
		return nil, inUse("the port cannot be shared: "+failure.Error(), "run both processes as one user with CAP_NET_RAW, or "+stopOther)
	case l.ReusePort && g.bypass != nil:
		return nil, errBypassShares
	case l.ReusePort:
		return nil, errStranger
	}
	return nil, err
}

// addBeside joins the offered ports, and adds a listener.
func (g *Gate) addBeside(l *Listener, offers []*offer) (*Port, error) {
	g.applying.Lock()
	defer g.applying.Unlock()
	defer g.dropGuests(l.Scope)
	for _, o := range offers {
		if err := g.becomeGuest(o); err != nil {
			return nil, inUse(err.Error(), stopOther)
		}
	}
	g.mu.Lock()
	others := g.overlapping(l.Scope)
	g.mu.Unlock()
	if len(others) == 0 {
		return g.create(l, false)
	}

	// The same order in all processes prevents a deadlock.
	slices.SortFunc(others, func(a, b *Port) int { return a.scope.Addr.Compare(b.scope.Addr) })
	for _, other := range others {
		if group := other.group; group != nil {
			if err := group.lock(); err != nil {
				return nil, inUse(err.Error(), stopOther)
			}
			defer group.unlock()
		}
		g.steer(other) // its last listener may have died
	}
	p, err := g.addLocked(l, others, offers)
	if err == nil {
		g.steer(p)
	}
	for _, other := range others {
		g.steer(other)
	}
	return p, err
}

// addLocked adds a listener beside other ports, whose groups are locked.
func (g *Gate) addLocked(l *Listener, others []*Port, offers []*offer) (*Port, error) {
	var same *Port
	for _, other := range others {
		switch {
		case other.scope == l.Scope:
			same = other
		case other.hasListener():
			return nil, errOtherScope
		}
	}
	shared := slices.IndexFunc(offers, func(o *offer) bool { return o.socket >= 0 })
	var err error
	switch {
	case same == nil:
		return g.createBeside(l, others)
	case shared >= 0:
		err = l.listenOn(offers[shared].socket)
	case same.hasListener():
		err = errNotShared
	case !canMove(l.FD) && len(others) == 1 && !same.hasOtherMembers():
		return g.replace(same, l)
	default:
		err = g.reopen(same, l, others)
	}
	if err != nil {
		return nil, err
	}
	g.startListening(same, l)
	return same, nil
}

func (l *Listener) bind() (err error) {
	if l.Bind != nil {
		err = l.Bind()
	}
	if err == nil {
		l.Bind = nil
	}
	return err
}

// listenOn replaces the listener's socket by one that listens already.
func (l *Listener) listenOn(socket int) error {
	if err := unix.Dup3(socket, l.FD, unix.O_CLOEXEC); err != nil {
		return err
	}
	return l.Listen()
}

// create adds a listener with a new sink. hasOldConns is true if the sink must protect the connections of an
// earlier listener from the start.
func (g *Gate) create(l *Listener, hasOldConns bool) (*Port, error) {
	if err := l.bind(); err != nil {
		return nil, err
	}
	// A Bypass would take the packets of the connections that the kernel accepts before Carry.
	p := &Port{scope: l.Scope, socket: l.FD, mayBeClosed: true, isCarried: g.bypass != nil, hasOldConns: hasOldConns}
	g.mu.Lock()
	hasFailed := g.failed
	p.applied = g.steeringOf(p)
	g.mu.Unlock()
	if hasFailed {
		return p, l.Listen()
	}

	var meeting *rendezvous // a process that finds the port in use must find its name too
	if l.ReusePort && g.bypass == nil {
		meeting, _ = openRendezvous(g.index, l.Scope) // publish reports the error
	}
	if err := g.listenWithSink(p, l); err != nil || p.sink == nil {
		meeting.close()
		return p, err
	}
	g.mu.Lock()
	g.ports[l.Scope.Addr.Port()] = append(g.ports[l.Scope.Addr.Port()], p)
	g.mu.Unlock()
	if meeting != nil {
		g.publish(p, meeting)
	}
	g.startListening(p, l)
	if p.group != nil {
		g.steer(p) // the board must show the listener before a caller sees it
	}
	return p, nil
}

// listenWithSink opens the sink of a port, and makes the socket listen. If only the sink fails, it stays nil.
func (g *Gate) listenWithSink(p *Port, l *Listener) error {
	sink, err := openSink(l.FD, g.index, p.applied)
	if err != nil && p.hasOldConns {
		return err
	}
	if err != nil {
		if err := l.Listen(); err != nil {
			return err // the sink has probably failed for the same reason
		}
		g.log.warn(time.Now(), servesPort, "remove that cause, and listen again",
			"port", p.scope.String(), "reason", "the kernel cannot be kept silent on the port: "+err.Error())
		return nil
	}
	if err := l.Listen(); err != nil {
		sink.close()
		return err
	}
	g.noteGuard(p, sink.keepOthersOut(l.FD))
	p.sink = sink
	return nil
}

func (g *Gate) noteGuard(p *Port, err error) {
	if err != nil {
		g.log.inform(time.Now(), "a socket with SO_REUSEPORT can bind a port of the host, and would get no connections",
			"port", p.scope.String(), "error", err)
	}
}

// besideClosed calls f while a socket is on the loopback interface. There it conflicts with all other listeners,
// but not with the sinks and the guards of closed ports, which are on other interfaces.
func besideClosed(socket int, f func() error) error {
	if !canMove(socket) {
		return inUse("a closed listener still has connections, and "+errLacksCapability.Error(), "wait for the end of these connections")
	}
	home := interfaceOf(socket)
	err := moveTo(loopbackIndex, socket)
	if err == nil {
		err = f()
	}
	if moveErr := moveTo(home, socket); err == nil {
		return moveErr
	}
	return err
}

// AddBeside binds a socket that stays with the kernel, and makes it listen, although closed ports overlap its scope.
// None of the scope's addresses may be on the interface.
func (g *Gate) AddBeside(l Listener) error {
	return besideClosed(l.FD, func() error {
		if err := l.bind(); err != nil {
			return err
		}
		return l.Listen()
	})
}

// createBeside is create for a scope that overlaps closed ports.
func (g *Gate) createBeside(l *Listener, closed []*Port) (p *Port, err error) {
	wider := slices.IndexFunc(closed, func(p *Port) bool { return p.scope.DualStack })
	if addr := l.Scope.Addr.Addr(); wider >= 0 && addr.Is6() && addr.Unmap().IsUnspecified() {
		listen := l.Listen
		defer func() { l.Listen = listen }()
		l.Listen = func() error {
			if err := errors.Join(listen(), moveGuardsAside(closed)); err != nil {
				return err
			}
			return closed[wider].sink.yield()
		}
	}
	err = besideClosed(l.FD, func() (err error) {
		p, err = g.create(l, true)
		return err
	})
	return p, err
}

// reopen makes a socket listen beside the sink of the closed port p, which is one of ports.
func (g *Gate) reopen(p *Port, l *Listener, ports []*Port) error {
	return besideClosed(l.FD, func() error {
		if err := l.bind(); err != nil {
			return err
		}
		if err := moveGuardsAside(ports); err != nil {
			return err
		}
		if err := p.sink.admit(l.FD, l.Listen); err != nil {
			return err
		}
		g.noteGuard(p, checkAllBinds(l.FD))
		return nil
	})
}

// moveGuardsAside lets sockets listen on the interface of closed ports, until the next call of steer.
func moveGuardsAside(ports []*Port) (err error) {
	for _, p := range ports {
		err = errors.Join(err, moveTo(asideIndex, p.sink.guard))
	}
	return err
}

// replace gives a closed port a new sink, for a process that cannot move the old one any more. For a moment the
// kernel would reset the port's connections.
func (g *Gate) replace(old *Port, l *Listener) (*Port, error) {
	g.drop(old)
	return g.create(l, true)
}

// startListening records that the program listens on a port. g.applying is held.
func (g *Gate) startListening(p *Port, l *Listener) {
	p.socket = l.FD
	p.sharesSocket = l.ReusePort
	if l.ReusePort {
		g.publish(p, nil)
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	p.isListening = true
	p.isGuest = false
	for _, other := range g.overlapping(p.scope) {
		if other.group != nil { // a SYN that this gate has disowned may return
			other.group.board.forgetDisowned(other.group.seat)
		}
	}
	g.outdate(p) // the addresses may have changed meanwhile
}
