package gate

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// This file hands clients and ports over to the kernel, and takes them back. g.mu is held in all its methods,
// unless their comments say otherwise.

// The messages of the log.
const (
	servesClient   = "the kernel serves a client instead of the host"
	servesPort     = "the kernel serves the new connections of a port instead of the host"
	servesAllPorts = "the kernel serves all ports instead of the host"
)

// A cause explains a handover.
type cause struct{ reason, remedy string }

var translated = cause{
	"the machine changes the client's packets, as NAT and IPsec do",
	"let the client connect to the listener's own address and port",
}

func routedElsewhere(path sharedaddr.Path) cause {
	return cause{path.Reason, "give the client a plain route through the host's interface"}
}

func firewallRejects(p *Port) cause {
	return cause{
		"the firewall rejects packets of a connection of the host, probably because connection tracking sees only half of them",
		fmt.Sprintf("add 'tcp dport %d tcp flags & syn == 0 notrack' to a prerouting chain of the priority raw, "+
			"accept 'ct state untracked', and listen again", p.scope.Addr.Port()),
	}
}

// follow hands a client over or takes it back, as the kernel's route requires.
func (g *Gate) follow(p *Port, c sharedaddr.Conn, path sharedaddr.Path, now time.Time) {
	client := c.Peer.Addr()
	switch path.Way {
	case sharedaddr.Refused:
		// The kernel may still find a route, by a firewall's mark. But banned clients must not take the port.
		if g.bypass == nil && p.handover.makeRoom(client, now) {
			g.giveClient(p, client, routedElsewhere(path), now)
			return
		}
		g.log.warn(now, "the host ignores a client, as the kernel's routing would", "check the routes and the rules",
			"port", p.scope.String(), "client", client, "reason", path.Reason)
	case sharedaddr.ByKernel:
		g.giveClient(p, client, routedElsewhere(path), now)
	default:
		g.takeBack(p, client, now)
	}
}

func (g *Gate) giveClient(p *Port, client netip.Addr, why cause, now time.Time) {
	if g.bypass != nil {
		g.bypassClient(client, why, now)
		return
	}
	switch p.handover.giveClient(client, now) {
	case oneClient:
		g.noteHandover(p, now)
		g.log.warn(now, servesClient, why.remedy, "port", p.scope.String(), "client", client, "reason", why.reason)
	case wholePort:
		why.reason = fmt.Sprintf("more than %d clients need it, the last because %s", maxClients, why.reason)
		g.notePortGiven(p, why, now)
	}
}

// fallBehind handles a SYN that the gate cannot decide about.
func (g *Gate) fallBehind(p *Port, err error, now time.Time) {
	why := cause{err.Error(), "none is needed for a SYN flood; otherwise raise net.core.rmem_max, or give the process more CPU time"}
	if g.bypass != nil {
		g.log.warn(now, "the host drops a SYN", why.remedy, "port", p.scope.String(), "reason", why.reason)
	} else if p.handover.givePort(now) == wholePort {
		g.notePortGiven(p, why, now)
	}
}

// pin hands a port over until its next listen.
func (g *Gate) pin(p *Port, why cause, now time.Time) {
	if !p.handover.isPinned {
		p.handover.pin(now)
		g.notePortGiven(p, why, now)
	}
}

func (g *Gate) notePortGiven(p *Port, why cause, now time.Time) {
	g.noteHandover(p, now)
	g.log.warn(now, servesPort, why.remedy, "port", p.scope.String(), "reason", why.reason)
}

// noteHandover changes the program of a port that has handed something over.
func (g *Gate) noteHandover(p *Port, now time.Time) {
	p.old = oldConns{since: now}
	g.evidence.lastHandover = now
	g.outdate(p)
}

// pinForFirewall hands over a port on which the firewall has rejected a connection of the host.
func (g *Gate) pinForFirewall(p *Port, c sharedaddr.Conn, now time.Time) {
	if !p.handover.isPinned {
		p.handover.victim = c.Peer.Addr()
		g.pin(p, firewallRejects(p), now)
	}
}

func (g *Gate) takeBack(p *Port, client netip.Addr, now time.Time) {
	switch p.handover.takeBack(client, now) {
	case oneClient:
		p.takenBackAt = now
		g.outdate(p)
		g.log.inform(now, "the host serves a client again", "port", p.scope.String(), "client", client)
	case wholePort:
		p.takenBackAt = now
		g.outdate(p)
		g.log.inform(now, "the host serves the new connections of a port again", "port", p.scope.String())
	}
}

// bypassedPeers are the clients that a Bypass leaves to the kernel, on all ports. The gate sees none of their
// SYNs, and could not tell the segments of the kernel's connections from others. So it takes none of them back.
type bypassedPeers struct {
	list       []netip.Addr // sorted
	isOutdated bool         // the device has an older list
}

func (b *bypassedPeers) has(peer netip.Addr) bool {
	_, found := slices.BinarySearchFunc(b.list, peer, netip.Addr.Compare)
	return found
}

func (g *Gate) bypassClient(client netip.Addr, why cause, now time.Time) {
	b := &g.bypassed
	at, found := slices.BinarySearchFunc(b.list, client, netip.Addr.Compare)
	switch {
	case found:
	case len(b.list) >= sharedaddr.MaxKernelPeers:
		g.log.warn(now, "a client is not served, because the device cannot leave more clients to the kernel", "use the driver packet",
			"client", client, "reason", why.reason)
	default:
		b.list = slices.Insert(b.list, at, client)
		b.isOutdated = true
		g.outdateAll()
		g.log.warn(now, servesClient, why.remedy, "client", client, "reason", why.reason)
	}
}
