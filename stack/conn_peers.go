package stack

import (
	"net/netip"
	"sync"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/roster"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
)

// peers counts the accepted connections of each peer, until their endpoints have ended or only
// wait for a timer: a closed socket holds its data until the peer has acknowledged it. The struct
// is used under the lock of the turn only.
//
// Connections that wait to be accepted are bounded by the listener's backlog, and
// count towards Limits.Conns only.
type peers struct {
	counts *peerCounts
	// closing has the closed TCP sockets whose connections are not over, including those that this host opened. A flow
	// leaves it when it is over. gVisor does not report that moment, so its endpoints leave it in a sweep.
	closing   roster.List[socket]
	endpoints int   // how many of these are gVisor's
	swept     int   // endpoints after the last sweep
	sweeping  bool  // a sweep is under way
	sweepAt   int64 // when a refused SYN may begin another
	reclaimAt int64 // when one may begin to reclaim connections again
}

// sweepInterval bounds the work that a flood of refused SYNs makes.
const sweepInterval = time.Millisecond

// peerCounts are the same for all cores of a host. The zero value works.
type peerCounts struct {
	mu    sync.Mutex
	conns map[netip.Addr]int // by peerOf
	total int
}

// nat64Prefix is the prefix under which a NAT64 translator represents IPv4 addresses to an
// IPv6 server (RFC 6052, section 2.1).
var nat64Prefix = netip.MustParsePrefix("64:ff9b::/96")

// peerOf returns the address by which a peer is counted. One machine can use every IPv6
// address of its link's /64, and changes them regularly (RFC 8981), so all of them are
// one peer. The /64 of a NAT64 translator has all of IPv4, so there each address is a peer.
func peerOf(a netip.Addr) netip.Addr {
	if a = a.Unmap(); a.Is6() && !nat64Prefix.Contains(a) {
		p, _ := a.Prefix(64) // fails for more than 128 bits only
		return p.Addr()
	}
	return a
}

func (p *peerCounts) add(a netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.conns == nil {
		p.conns = map[netip.Addr]int{}
	}
	p.conns[a]++
	p.total++
}

// count returns how many connections a peer has, and all peers together.
func (p *peerCounts) count(a netip.Addr) (own, total int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.conns[a], p.total
}

func (p *peerCounts) remove(a netip.Addr) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.total--
	if p.conns[a]--; p.conns[a] <= 0 {
		delete(p.conns, a)
	}
}

// addClosing adds a socket that was closed. It sweeps whenever the number of endpoints has doubled, so each socket is
// checked a constant number of times on average.
func (p *peers) addClosing(s *socket) {
	if p.closing.Add(&s.listed, s); s.flow == nil {
		p.endpoints++
		s.activateEndpoint()
	}
	if p.removeIfOver(s); p.endpoints > 2*p.swept+64 {
		p.sweep(s.h.clock)
	}
}

// removeIfOver stops counting a closed socket if its connection has ended, or only waits for a timer (conn_timewait.go).
func (p *peers) removeIfOver(s *socket) {
	if !s.closed || !s.listed.IsListed() || !isOver(s.state()) {
		return
	}
	if p.closing.Remove(&s.listed); s.flow == nil {
		p.endpoints--
	}
	if s.countedPeer.IsValid() {
		p.counts.remove(s.countedPeer)
	}
}

// sweep begins to remove the endpoints that are over. If there are many, later turns continue.
func (p *peers) sweep(c *timers.Clock) {
	if p.sweeping || p.endpoints == 0 {
		return
	}
	p.sweeping = true
	p.closing.Walk().InTurns(c, p.removeIfOver, func() { p.sweeping, p.swept = false, p.endpoints })
}

// abandonedAfter is for how long a closed connection must have made no progress before a limit may end it.
const abandonedAfter = time.Minute

// reclaim resets the flow of a closed socket if its peer has vanished or has stopped reading. It is called at a limit only.
// The program can no longer end such a connection, so a few peers could otherwise hold all that the host has (RFC 6429).
func (s *socket) reclaim() {
	if f := s.flow; f != nil && s.closed && s.linger.op == nil && f.Stalled(f.now()) >= abandonedAfter {
		f.abort(syscall.ECONNABORTED)
	}
}

// reclaimConns makes all cores call reclaim for their closed sockets, at most once a second. A peer whose SYN was refused
// finds room when it retransmits.
func (h *Host) reclaimConns() {
	now := h.clock.Present()
	if now < h.peers.reclaimAt {
		return
	}
	h.peers.reclaimAt = now + int64(time.Second)
	reclaim := func(c *Host) {
		if c.peers.closing.Len() > c.peers.endpoints {
			c.peers.closing.Walk().InTurns(c.clock, (*socket).reclaim, nil)
		}
	}
	h.clock.AfterFunc(0, func() { reclaim(h) }) // the bridge is calling, and cannot send now
	h.onOtherCores(reclaim)
}

// mayOpen reports whether a peer may open one more connection.
func (h *Host) mayOpen(a netip.Addr) bool {
	fits := func() bool {
		own, total := h.peers.counts.count(peerOf(a))
		return total < h.limits.Conns && own < h.limits.ConnsPerPeer
	}
	if !fits() {
		now := h.clock.Present()
		if now < h.peers.sweepAt {
			return false
		}
		h.peers.sweep(h.clock)
		h.onOtherCores(func(c *Host) { c.peers.sweep(c.clock) }) // a core that is busy does that before the peer tries again
		if !fits() {
			h.peers.sweepAt = now + int64(sweepInterval)
			if _, total := h.peers.counts.count(netip.Addr{}); total >= h.limits.Conns {
				h.reclaimConns()
			}
			return false
		}
	}
	open := 0
	for _, c := range h.allCores() {
		open += int(c.st.Stats().TCP.CurrentConnected.Value() + uint64(c.flows.count.Load()))
	}
	for _, c := range h.allCores() {
		if open >= h.limits.Conns {
			waits, _ := c.clock.TimeWaits()
			open -= waits
		}
	}
	if open >= h.limits.Conns {
		h.reclaimConns()
	}
	return open < h.limits.Conns
}
