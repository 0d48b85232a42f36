package gate

import (
	"slices"
	"time"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// After a handover, the sink must go on dropping the segments of the host's old connections. But the ACK for a
// SYN cookie of the kernel has to reach the program's socket, and it looks just like those segments. So the gate
// lists the ports of the host's peers, and the program sinks only the segments from these ports.
//
// That list comes a second late, and may be too long for the program. A cookie may also return after its client
// has been taken back. So the program also forwards the retransmissions of stray segments, instead of the gate
// resetting them. The kernel then accepts the cookie, or sends the reset itself.

// oldConns describes the connections that the host still has with the clients that it has handed over.
type oldConns struct {
	since     time.Time // the time of the last handover, or zero
	areListed bool      // peerPorts is valid
	peerPorts []uint32  // sorted
}

func (o *oldConns) areGone() bool { return o.areListed && len(o.peerPorts) == 0 }

// handshakeTime is how long the gate waits for the host's last handshakes before it lists its connections.
const handshakeTime = time.Second

// listOldConns lists the old connections of all ports that may have some. The worker calls it.
func (g *Gate) listOldConns() {
	now := g.lock()
	var ports []*Port
	for p := range g.allPorts() {
		if o := &p.old; !o.since.IsZero() && now.Sub(o.since) >= handshakeTime && !o.areGone() {
			ports = append(ports, p)
		}
	}
	g.mu.Unlock()
	for _, p := range ports {
		g.setOldConns(p, g.host.Conns(p.scope.Addr.Port()), now)
	}
}

// setOldConns records the connections that the host has had at a time.
func (g *Gate) setOldConns(p *Port, conns []sharedaddr.Conn, listedAt time.Time) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if listedAt.Sub(p.old.since) < handshakeTime { // there has been another handover meanwhile
		return
	}
	old := oldConns{since: p.old.since, areListed: true}
	for _, c := range conns {
		if p.handover.has(c.Peer.Addr()) {
			old.peerPorts = append(old.peerPorts, uint32(c.Peer.Port()))
		}
	}
	slices.Sort(old.peerPorts)
	old.peerPorts = slices.Compact(old.peerPorts)
	if len(old.peerPorts) > maxOldPeerPorts {
		old = oldConns{since: p.old.since}
	}
	if old.areListed != p.old.areListed || !slices.Equal(old.peerPorts, p.old.peerPorts) {
		p.old = old
		g.outdate(p)
	}
}

// cookieTime is how long a SYN cookie of the kernel is valid.
const cookieTime = 2 * time.Minute

// mayCarryCookie reports whether a stray segment may be the ACK for a cookie of the kernel. g.mu is held.
func (p *Port) mayCarryCookie(c sharedaddr.Conn, now time.Time) bool {
	isHandedOver := p.handover.has(c.Peer.Addr()) || p.applied.wholePort || hasDigest(p.applied.clients, c.Peer.Addr())
	return p.hasListener() && (isHandedOver || now.Sub(p.takenBackAt) < cookieTime)
}

// A forwarded describes a stray segment that is not sunk.
type forwarded struct {
	port          *Port
	peerPort, ack uint32
	since         time.Time
}

// The BPF program compares the peer's port and the acknowledgement number, so it could mistake a segment of the
// host for a forwarded one. These limits keep that improbable.
const (
	maxForwarded = 256
	forwardTime  = 30 * time.Second
)

// forward lets the kernel receive the retransmission of a stray segment. g.mu is held.
func (g *Gate) forward(p *Port, c sharedaddr.Conn, ack uint32, now time.Time) {
	g.strays.forwarded = append(g.strays.forwarded, forwarded{p, uint32(c.Peer.Port()), ack, now})
	g.outdate(p)
	g.expireForwarded(now)
	g.memory.remove(g.memory.conn(c), ofHost) // the kernel's reset is no firewall's
	g.memory.add(g.memory.conn(c), ofKernel)
}

// expireForwarded applies the limits. g.mu is held.
func (g *Gate) expireForwarded(now time.Time) {
	list := g.strays.forwarded
	for len(list) > maxForwarded || (len(list) > 0 && now.Sub(list[0].since) > forwardTime) {
		g.outdate(list[0].port)
		list = list[1:]
	}
	g.strays.forwarded = list
}

// forwardedOf returns the fields of a port's forwarded segments. g.mu is held.
func (g *Gate) forwardedOf(p *Port) (peerPorts, acks []uint32) {
	for _, f := range g.strays.forwarded {
		if f.port == p {
			peerPorts = append(peerPorts, f.peerPort)
			acks = append(acks, f.ack)
		}
	}
	return peerPorts, acks
}
