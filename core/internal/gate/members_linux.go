package gate

import (
	"errors"
	"net"
	"slices"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// This file has what a gate does as a member of groups.
//
// A guest is a port on which the program has neither a listener nor connections. The gate holds it because it
// overlaps a port of the program, and another process has connections on it.

// publish lets other processes join a port, unless they can already, or the device is a Bypass. It takes
// ownership of meeting, which may be nil. g.applying is held.
func (g *Gate) publish(p *Port, meeting *rendezvous) {
	if p.rendezvous != nil || g.bypass != nil {
		return
	}
	group := p.group
	var err error
	if group == nil {
		group, err = newGroup()
	}
	if err == nil && meeting == nil {
		meeting, err = openRendezvous(g.index, p.scope)
	}
	g.mu.Lock()
	p.group = group
	g.mu.Unlock()
	if err != nil {
		meeting.close()
		g.log.warn(time.Now(), "no other process can listen on a port until this one has released it",
			"allow Unix sockets and memfd_create, and mount /proc", "port", p.scope.String(), "error", err)
		return
	}
	p.rendezvous = meeting
	refused := func(err error) {
		g.log.warn(time.Now(), "the host refuses to share a port", "run both processes as one user with CAP_NET_RAW",
			"port", p.scope.String(), "reason", err.Error())
	}
	g.worker.Go(func() { meeting.serve(func() ([]int, error) { return g.newOffer(p) }, refused) })
}

// newOffer returns copies of a port's descriptors, in the order of the fields of an offer.
func (g *Gate) newOffer(p *Port) ([]int, error) {
	g.applying.Lock()
	defer g.applying.Unlock()
	if p.sink == nil {
		return nil, net.ErrClosed
	}
	sockets := []int{p.sink.fd, p.sink.guard}
	if p.isListening && p.sharesSocket {
		sockets = append(sockets, p.socket)
	}
	memory, err := openAgain(p.group.fd)
	fds := []int{memory}
	for _, socket := range sockets {
		fd, dupErr := unix.FcntlInt(uintptr(socket), unix.F_DUPFD_CLOEXEC, 0)
		err = errors.Join(err, dupErr)
		fds = append(fds, fd)
	}
	if err != nil {
		closeAll(fds...)
		return nil, err
	}
	return fds, nil
}

// becomeGuest joins the port of an offer, unless the gate has that port. g.applying is held.
func (g *Gate) becomeGuest(o *offer) error {
	var stat unix.Stat_t
	if err := unix.Fstat(o.memory, &stat); err != nil {
		return err
	}
	number := o.scope.Addr.Port()
	if slices.ContainsFunc(g.ports[number], func(p *Port) bool { return p.group != nil && p.group.inode == stat.Ino }) {
		return nil
	}
	group, err := joinGroup(o.memory)
	if err != nil {
		return err
	}
	p := &Port{scope: o.scope, sink: &sink{fd: o.sink, guard: o.guard, index: g.index}, group: group}
	p.isGuest = true
	p.hasOldConns = true
	o.sink = -1
	o.guard = -1
	g.mu.Lock()
	defer g.mu.Unlock()
	g.ports[number] = append(g.ports[number], p)
	return nil
}

// dropGuests drops the guests with a scope's port number that are no longer needed. g.applying is held.
func (g *Gate) dropGuests(scope Scope) {
	g.mu.Lock()
	unneeded := slices.DeleteFunc(slices.Clone(g.ports[scope.Addr.Port()]), g.isNeeded)
	g.mu.Unlock()
	for _, p := range unneeded {
		g.drop(p)
	}
}

// isNeeded reports whether the gate has to hold a port. g.mu is held.
func (g *Gate) isNeeded(p *Port) bool {
	if !p.isGuest {
		return true
	}
	hasOtherOwner := p.group != nil && p.group.others(p.group.board.owners.Load()) != 0
	return hasOtherOwner && slices.ContainsFunc(g.overlapping(p.scope), func(own *Port) bool { return !own.isGuest })
}

// roleOf returns the gate's role in a port. g.mu is held.
func (g *Gate) roleOf(p *Port) role {
	covers := func(other *Port) bool { return other != p && other.isListening && other.scope.contains(p.scope) }
	return role{
		owns:    !p.isGuest,
		listens: p.isListening,
		takes:   p.isListening && p.isCarried && !g.failed,
		covers:  slices.ContainsFunc(g.ports[p.scope.Addr.Port()], covers),
	}
}

// hasListener reports whether any process listens on the port.
func (p *Port) hasListener() bool {
	return p.isListening || p.group != nil && p.group.others(p.group.board.listeners.Load()) != 0
}

func (p *Port) hasOtherMembers() bool {
	return p.group != nil && p.group.others(p.group.board.members.Load()) != 0
}

// isCurrent reports whether no member has changed the port since p.applied was set. g.mu is held.
func (p *Port) isCurrent() bool { return p.group == nil || p.group.board.version.Load() == p.version }

// knowsProgram reports whether the program in the kernel steers SYNs as p.applied does. g.mu is held.
func (p *Port) knowsProgram() bool {
	return p.group == nil || p.group.board.synVersion.Load() == p.synVersion
}

// catchUp makes the worker follow the changes of other members. g.mu is held.
func (g *Gate) catchUp(p *Port) {
	if !p.isCurrent() {
		g.outdate(p)
	}
}

// answers reports whether a new connection is this process's, and not another member's. g.mu is held.
func (p *Port) answers(c sharedaddr.Conn) bool {
	return !p.hasOtherMembers() || p.group.board.answers(p.group.seat, c)
}

// disown records that the host has no use for a segment, and reports whether that is so in all processes that
// hold a port for it. See [board.disown]. g.mu is held.
func (g *Gate) disown(c sharedaddr.Conn, number uint32) (byAll bool) {
	byAll = true
	for _, p := range g.ports[c.Local.Port()] {
		if p.hasOtherMembers() && p.scope.Covers(c.Local.Addr()) {
			g.catchUp(p)
			byAll = p.group.board.disown(p.group.seat, c, number) && byAll
		}
	}
	return byAll
}

// watchGroups finds the ports that another member has changed, or whose member has died. It reports whether
// that can happen unnoticed: a listener that is alone learns of a new member with the next packet. The worker calls it.
func (g *Gate) watchGroups() (mustRepeat bool) {
	g.applying.Lock()
	defer g.applying.Unlock()
	for p := range g.allPorts() {
		if p.group == nil {
			continue
		}
		mustRepeat = mustRepeat || p.hasOtherMembers() || !p.isListening
		hasDead := p.hasOtherMembers() && p.group.findDead() != 0
		g.mu.Lock()
		if hasDead || !p.isCurrent() {
			g.outdate(p)
		}
		g.mu.Unlock()
	}
	return mustRepeat
}
