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
		"the firewall rejects packets of the host's connections, because connection tracking sees only half of them",
		fmt.Sprintf("add 'tcp dport %d tcp flags & syn == 0 notrack' to a prerouting chain of the priority raw, "+
			"accept 'ct state untracked', and listen again", p.scope.Port()),
	}
}

// follow hands a client over or takes it back, as the kernel's route requires.
func (g *Gate) follow(p *Port, c sharedaddr.Conn, path sharedaddr.Path, now time.Time) {
	client := c.Peer.Addr()
	switch path.Way {
	case sharedaddr.Refused:
		g.warn(now, "the host ignores a client, as the kernel's routing would", "check the routes and the rules",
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
		g.outdate(p)
		g.warn(now, servesClient, why.remedy, "port", p.scope.String(), "client", client, "reason", why.reason)
	case wholePort:
		why.reason = fmt.Sprintf("more than %d clients need it, the last because %s", maxClients, why.reason)
		g.notePortGiven(p, why, now)
	}
}

// fallBehind handles a SYN that the gate cannot decide about.
func (g *Gate) fallBehind(p *Port, err error, now time.Time) {
	why := cause{err.Error(), "none is needed for a SYN flood; otherwise raise net.core.rmem_max, or give the process more CPU time"}
	if g.bypass != nil {
		g.warn(now, "the host drops a SYN", why.remedy, "port", p.scope.String(), "reason", why.reason)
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
	g.outdate(p)
	g.evidence.lastHandover = now
	g.warn(now, servesPort, why.remedy, "port", p.scope.String(), "reason", why.reason)
}

func (g *Gate) takeBack(p *Port, client netip.Addr, now time.Time) {
	switch p.handover.takeBack(client, now) {
	case oneClient:
		g.outdate(p)
		g.log.inform(now, "the host serves a client again", "port", p.scope.String(), "client", client)
	case wholePort:
		p.old = oldConns{}
		g.outdate(p)
		g.log.inform(now, "the host serves the new connections of a port again", "port", p.scope.String())
	}
}

// warn adds a line to the log, which the worker writes.
func (g *Gate) warn(now time.Time, message, remedy string, args ...any) {
	if g.log.warn(now, message, remedy, args...) {
		g.wakeWorker()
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
		g.warn(now, "a client is not served, because the device cannot leave more clients to the kernel", "use the driver packet",
			"client", client, "reason", why.reason)
	default:
		b.list = slices.Insert(b.list, at, client)
		b.isOutdated = true
		g.outdateAll()
		g.warn(now, servesClient, why.remedy, "client", client, "reason", why.reason)
	}
}

// oldConns describes the connections that the host still has on a port that it has handed over.
type oldConns struct {
	isListed  bool // peerPorts is valid; false if there are too many
	peerPorts []uint32
}

// handshakeTime is how long the gate waits for the host's last handshakes before it lists its connections.
const handshakeTime = time.Second

// listOldConns lets the SYN cookies of the kernel through, on the ports that have been handed over. The worker
// calls it without g.mu.
func (g *Gate) listOldConns() {
	now := g.lock()
	var ports []*Port
	for p := range g.allPorts() {
		hasNone := p.old.isListed && len(p.old.peerPorts) == 0
		if l := &p.handover.port; l.isActive && now.Sub(l.began) >= handshakeTime && !hasNone {
			ports = append(ports, p)
		}
	}
	g.mu.Unlock()

	for _, p := range ports {
		old := oldConns{isListed: true}
		for _, c := range g.host.Conns(p.scope.Port()) {
			old.peerPorts = append(old.peerPorts, uint32(c.Peer.Port()))
		}
		slices.Sort(old.peerPorts)
		if old.peerPorts = slices.Compact(old.peerPorts); len(old.peerPorts) > maxOldPeerPorts {
			old = oldConns{}
		}

		g.mu.Lock()
		isSameLease := p.handover.port.isActive && p.handover.port.began.Before(now)
		if isSameLease && (old.isListed != p.old.isListed || !slices.Equal(old.peerPorts, p.old.peerPorts)) {
			p.old = old
			g.outdate(p)
		}
		g.mu.Unlock()
	}
}
