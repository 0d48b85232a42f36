package intercept

import (
	"container/list"
	"net/netip"
	"syscall"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/limit"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// A sessionSet finds the sessions of a core, and keeps their number within the limits. It implements
// iplayer.Sessions.
type sessionSet struct {
	byAddress map[sessionKey]*Session
	all       sessionLRU
	byPeer    map[netip.Addr]*sessionLRU // by limit.PeerOf
}

type sessionKey struct {
	transport tcpip.TransportProtocolNumber
	peer      netip.AddrPort
	to        netip.AddrPort // invalid for all destinations
}

func (s *Session) key() sessionKey {
	if s.BySource {
		return sessionKey{transport: s.transport, peer: s.Peer}
	}
	return sessionKey{s.transport, s.Peer, s.First}
}

// add adds a session, after it has evicted as many others as the limits of cfg require.
func (set *sessionSet) add(s *Session, cfg *Config) {
	peer := limit.PeerOf(s.Peer.Addr())
	own := set.byPeer[peer]
	if own == nil {
		own = new(sessionLRU)
	}
	set.makeRoom(own, cfg.SessionsPerPeer, cfg.Reached, limit.PeerConversations)
	set.makeRoom(&set.all, cfg.Sessions, cfg.Reached, limit.HostConversations)
	set.byAddress[s.key()], set.byPeer[peer] = s, own
	s.inAll, s.inPeer = set.all.PushBack(s), own.PushBack(s)
}

func (set *sessionSet) remove(s *Session) {
	delete(set.byAddress, s.key())
	set.all.Remove(s.inAll)
	peer := limit.PeerOf(s.Peer.Addr())
	own := set.byPeer[peer]
	own.Remove(s.inPeer)
	if own.Len() == 0 {
		delete(set.byPeer, peer)
	}
}

// find returns the session that receives a packet, or nil.
func (set *sessionSet) find(transport tcpip.TransportProtocolNumber, id stack.TransportEndpointID) *Session {
	if len(set.byAddress) == 0 {
		return nil
	}
	return set.get(transport, gv.Remote(id), gv.Local(id))
}

func (set *sessionSet) get(transport tcpip.TransportProtocolNumber, peer, to netip.AddrPort) *Session {
	if s := set.byAddress[sessionKey{transport, peer, to}]; s != nil {
		return s
	}
	return set.byAddress[sessionKey{transport: transport, peer: peer}]
}

// Receive implements iplayer.Sessions.
func (set *sessionSet) Receive(peer, to netip.AddrPort, payload []byte, size int) (found bool) {
	s := set.get(header.UDPProtocolNumber, peer, to)
	if s == nil {
		return false
	}
	s.countReceived()
	for ; len(payload) > size; payload = payload[size:] {
		s.receiver.ReceiveBytes(to, payload[:size])
	}
	s.receiver.ReceiveBytes(to, payload)
	return true
}

// ReceiveError implements iplayer.Sessions.
func (set *sessionSet) ReceiveError(id stack.TransportEndpointID, err syscall.Errno) (found bool) {
	s := set.find(header.UDPProtocolNumber, id)
	if s != nil {
		s.receiveError(err)
	}
	return s != nil
}

// A sessionLRU lists sessions, the least recently used first. Datagrams do not update the list, so
// they cost nothing. The order is derived from the sessions' counters, which are read whenever a
// quarter of the list is new.
type sessionLRU struct {
	list.List
	added int // the number of sessions added since the counters were last read
}

// makeRoom expires idle sessions until one more fits into l within capacity. kind names that limit.
func (set *sessionSet) makeRoom(l *sessionLRU, capacity int, reached limit.Recorder, kind limit.Kind) {
	l.added++
	if l.added > l.Len()/4 {
		l.added = 0
		for e, n := l.Front(), l.Len(); n > 0; n-- {
			s := e.Value.(*Session)
			e = e.Next()
			set.wasUsed(s)
		}
	}
	for l.Len() >= capacity {
		if s := l.Front().Value.(*Session); !set.wasUsed(s) {
			reached.AddPeer(kind, limit.PeerOf(s.Peer.Addr()))
			s.expire()
		}
	}
}

// wasUsed reports whether s had datagrams since the last call. If so, it moves s to the end of its
// lists.
func (set *sessionSet) wasUsed(s *Session) bool {
	if s.datagrams == s.seen {
		return false
	}
	s.seen = s.datagrams
	set.all.MoveToBack(s.inAll)
	set.byPeer[limit.PeerOf(s.Peer.Addr())].MoveToBack(s.inPeer)
	return true
}
