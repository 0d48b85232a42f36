package intercept

import (
	"container/list"
	"net/netip"
	"slices"
	"syscall"

	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"
)

// A Session is the datagrams between a peer and an address of another host, after their request was accepted. UDP has no close,
// so most sessions are over long before InterceptConfig.Idle ends them. At a limit the session that has been idle for longest
// gives way to the new one, as in a NAT.
type Session struct {
	table         *Table
	owner         Owner
	ep            tcpip.Endpoint
	peer          netip.Addr
	id            stack.TransportEndpointID
	nic           tcpip.NICID
	headers       []byte        // IP and UDP, of the first datagram: see Refuse
	sent          uint64        // datagrams that have bypassed the endpoint
	seen          uint64        // datagrams at the last call of wasUsed
	idle          *timers.Timer // nil: InterceptConfig.Idle is zero
	inAll, inPeer *list.Element
}

func (t *Table) newSession(r *Request, ep tcpip.Endpoint) *Session {
	first := r.packets[0]
	s := &Session{
		table: t, owner: r.owner, ep: ep, peer: r.countedPeer(), id: r.id, nic: first.NICID,
		headers: slices.Concat(first.NetworkHeader().Slice(), first.TransportHeader().Slice()),
	}
	s.seen = s.datagrams()
	own := t.ofPeer[s.peer]
	if own == nil {
		own = new(byLastUse)
	}
	own.makeRoom(t.cfg.SessionsPerPeer)
	t.sessions.makeRoom(t.cfg.Sessions)
	t.ofPeer[s.peer] = own
	s.inAll, s.inPeer = t.sessions.PushBack(s), own.PushBack(s)
	if d, seen := r.l.cfg.Idle, s.seen; d > 0 {
		s.idle = t.cfg.Clock.AfterFunc(d, func() {
			if s.datagrams() == seen {
				s.expire()
				return
			}
			seen = s.datagrams()
			s.idle.Reset(d)
		})
	}
	return s
}

// byLastUse is a list of sessions, the one that has been idle for longest first. A datagram costs nothing:
// the order comes from the counters of the endpoints, which are read whenever a quarter of the list is new.
type byLastUse struct {
	list.List
	added int // since the counters were read
}

// makeRoom ends sessions until one more fits.
func (l *byLastUse) makeRoom(limit int) {
	if l.added++; l.added > l.Len()/4 {
		l.added = 0
		for e, n := l.Front(), l.Len(); n > 0; n-- {
			s := e.Value.(*Session)
			e = e.Next()
			s.wasUsed()
		}
	}
	for l.Len() >= limit {
		if s := l.Front().Value.(*Session); !s.wasUsed() {
			s.expire()
		}
	}
}

// datagrams returns how many were received and sent.
func (s *Session) datagrams() uint64 {
	count := s.ep.Stats().(*tcpip.TransportEndpointStats)
	return count.PacketsReceived.Value() + count.PacketsSent.Value() + s.sent
}

// CountSent records a datagram that the owner has sent without the endpoint, so that the session does not count as idle.
func (s *Session) CountSent() { s.sent++ }

// wasUsed reports whether there were datagrams since the last call. If so, it moves s to the end of its lists.
func (s *Session) wasUsed() bool {
	n := s.datagrams()
	if n == s.seen {
		return false
	}
	s.seen = n
	t := s.table
	t.sessions.MoveToBack(s.inAll)
	t.ofPeer[s.peer].MoveToBack(s.inPeer)
	return true
}

// expire ends an idle session. The peer's next datagram is a new request.
func (s *Session) expire() {
	s.Close()
	s.owner.Failed(syscall.ETIMEDOUT)
}

// Refuse sends the peer an ICMP error, which quotes the headers of its first datagram.
func (s *Session) Refuse() {
	pkt := packetOf(s.headers, s.nic)
	defer pkt.DecRef()
	s.table.refuse(udp.ProtocolNumber, s.id, pkt)
}

// Close ends a session that has not expired. It leaves the endpoint open.
func (s *Session) Close() {
	if s.idle != nil {
		s.idle.Stop()
	}
	t := s.table
	t.sessions.Remove(s.inAll)
	own := t.ofPeer[s.peer]
	if own.Remove(s.inPeer); own.Len() == 0 {
		delete(t.ofPeer, s.peer)
	}
}
