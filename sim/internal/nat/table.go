// Package nat translates IPv4 packets for the NATs of package sim. A [Table] owns the mappings of one NAT
// and their timeouts (RFC 4787, RFC 5382, RFC 5508). The caller routes the packets and supplies the time.
//
//	table := nat.New[hop](nat.Config{Addr: outside, UDPTimeout: time.Minute, Rand: rnd})
//	lost := table.Out(request, sender, now)
//	receiver, lost := table.In(response, now)
package nat

import (
	"math"
	"math/rand/v2"
	"net/netip"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// Config describes a NAT. Without the three switches it is a port-restricted cone.
type Config struct {
	Addr        netip.Addr // the outside address
	PortPerPeer bool       // a socket gets another outside port for each peer: a symmetric NAT
	AnyPort     bool       // all ports of a peer's address may send in: a restricted cone
	AnySender   bool       // everybody may send in: a full cone

	UDPTimeout, TCPTimeout time.Duration // of a session, from its last outgoing packet; ICMP echo counts as UDP
	Rand                   *rand.Rand    // chooses outside ports
}

// A Table holds the mappings of a NAT. Hop is the caller's type for the next hop to an inside socket.
// Times are nanoseconds on any monotonic clock. A Table has no timers: an expired mapping stays until its
// socket or its port is used again. It is not safe for concurrent use.
type Table[Hop any] struct {
	cfg       Config
	byInside  map[insideKey]*mapping[Hop]
	byOutside map[outsideKey]*mapping[Hop]
	fragments map[datagramID]*mapping[Hop] // of the datagrams whose first fragment was let in
}

// Reasons for which a Table drops a packet.
const (
	lostNoMapping = "nat: no mapping"
	lostFiltered  = "nat: filtered"
	lostNoPort    = "nat: no free port"
)

type insideKey struct {
	proto  uint8
	socket netip.AddrPort
	peer   netip.AddrPort // zero, except in a symmetric NAT
}

type outsideKey struct {
	proto uint8
	port  uint16
}

// A datagramID is what the fragments of a datagram from outside have in common.
type datagramID struct {
	proto uint8
	from  netip.Addr
	id    uint16
}

// A mapping gives an outside port to a socket of the private network.
type mapping[Hop any] struct {
	insideKey
	port     uint16
	via      Hop
	sessions map[netip.AddrPort]session // by the peer that the socket has sent to
}

// A session is the traffic between a socket and one peer.
type session struct {
	end    int64
	closed [2]bool // of TCP: whether there was a FIN from the socket (source), and to it (destination)
}

// closingTimeout is the longest time of a session whose TCP connection has ended (RFC 5382, section 5).
const closingTimeout = 4 * time.Minute

// New returns a table without mappings.
func New[Hop any](cfg Config) *Table[Hop] {
	return &Table[Hop]{cfg, map[insideKey]*mapping[Hop]{}, map[outsideKey]*mapping[Hop]{}, map[datagramID]*mapping[Hop]{}}
}

// Reset removes all mappings.
func (t *Table[Hop]) Reset() { *t = *New[Hop](t.cfg) }

// Out rewrites the source of a packet from inside, which came from via and satisfies [CanTranslate]. It
// returns the reason if the packet must be dropped.
func (t *Table[Hop]) Out(ipv4 []byte, via Hop, now int64) (lost string) {
	p := packet(ipv4)
	if p.isLaterFragment() {
		p.setAddr(source, t.cfg.Addr)
		return ""
	}
	proto, socket, peer := p.flow()
	key := insideKey{proto: proto, socket: socket}
	if t.cfg.PortPerPeer {
		key.peer = peer
	}
	m := t.byInside[key]
	if !m.isOpen(now) {
		if p.isError() {
			return lostNoMapping
		}
		if m = t.add(key, via, now); m == nil {
			return lostNoPort
		}
	}
	if !p.isError() { // RFC 5508, section 4.3
		s, timeout := m.sessions[peer], t.cfg.UDPTimeout
		if proto == iphdr.TCP {
			timeout = t.cfg.TCPTimeout
		}
		s.end = now + min(int64(timeout), math.MaxInt64-now)
		m.sessions[peer] = s.after(p.tcpFlags(), source, now)
	}
	p.translate(source, netip.AddrPortFrom(t.cfg.Addr, m.port))
	return ""
}

// In rewrites the destination of a packet from outside, which satisfies [CanTranslate]. It returns the
// next hop, or the reason if the packet must be dropped.
func (t *Table[Hop]) In(ipv4 []byte, now int64) (via Hop, lost string) {
	p := packet(ipv4)
	id := datagramID{p.proto(), p.addr(source), p.id()}
	if p.isLaterFragment() {
		m := t.fragments[id]
		if !m.isOpen(now) {
			return via, lostNoMapping
		}
		p.setAddr(destination, m.socket.Addr())
		return m.via, ""
	}
	delete(t.fragments, id)
	proto, peer, to := p.flow()
	m := t.byOutside[outsideKey{proto, to.Port()}]
	if !m.isOpen(now) {
		return via, lostNoMapping
	}
	if s := m.sessions[peer]; s.end > now {
		m.sessions[peer] = s.after(p.tcpFlags(), destination, now)
	} else if !t.cfg.AnySender && (!t.cfg.AnyPort || !m.hasSentTo(peer.Addr(), now)) {
		return via, lostFiltered
	}
	if p.hasMoreFragments() {
		t.fragments[id] = m
	}
	p.translate(destination, m.socket)
	return m.via, ""
}

// add creates a mapping with a random free port. It returns nil if there is none.
func (t *Table[Hop]) add(key insideKey, via Hop, now int64) *mapping[Hop] {
	const first, ports = 1024, 1<<16 - 1024
	start := t.cfg.Rand.IntN(ports)
	for i := range ports {
		out := outsideKey{key.proto, uint16(first + (start+i)%ports)}
		old := t.byOutside[out]
		if old.isOpen(now) {
			continue
		}
		if old != nil && t.byInside[old.insideKey] == old {
			delete(t.byInside, old.insideKey)
		}
		m := &mapping[Hop]{key, out.port, via, map[netip.AddrPort]session{}}
		t.byInside[key], t.byOutside[out] = m, m
		return m
	}
	return nil
}

// isOpen reports whether m exists and has a session that has not expired.
func (m *mapping[Hop]) isOpen(now int64) bool {
	if m == nil {
		return false
	}
	for _, s := range m.sessions {
		if s.end > now {
			return true
		}
	}
	return false
}

// hasSentTo reports whether m has a session with any port of an address.
func (m *mapping[Hop]) hasSentTo(a netip.Addr, now int64) bool {
	for peer, s := range m.sessions {
		if s.end > now && peer.Addr() == a {
			return true
		}
	}
	return false
}

// after returns the session after a packet with these flags of TCP. The mapping's socket is the
// source or the destination of the packet.
func (s session) after(flags uint8, socket side, now int64) session {
	const fin, syn, rst = 1, 2, 4
	switch {
	case flags&rst != 0:
		s.closed = [2]bool{true, true}
	case flags&fin != 0:
		s.closed[socket] = true
	case flags&syn != 0:
		s.closed = [2]bool{}
	}
	if s.closed[source] && s.closed[destination] {
		s.end = min(s.end, now+int64(closingTimeout))
	}
	return s
}
