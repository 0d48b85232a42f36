package stack

import (
	"net/netip"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
)

// accept executes api.KindAccept. It returns false if no connection waits.
func (s *socket) accept(op *api.Op) bool {
	if s.interceptor != nil {
		return s.interceptor.accept(op)
	}
	if s.flow != nil {
		op.Err = syscall.EINVAL
		return true
	}
	// If the peer has reset the connection since, only Accept returns its address; names does not.
	var peer tcpip.FullAddress
	ep, wq, err := s.ep.Accept(&peer)
	switch err.(type) {
	case nil:
	case *tcpip.ErrWouldBlock:
		return false
	default:
		op.Err = gv.Errno(err)
		return true
	}
	n := s.h.newSocket(s.network, ep, wq)
	n.beginAccepted(s, peerOf(gv.IP(peer.Addr)))
	op.NewSock = n
	n.names(op)
	op.Peer = s.h.net.AddrPort(peer)
	return true
}

// beginAccepted makes s the socket of the connection whose endpoint it has got from a listener.
func (s *socket) beginAccepted(listener *socket, peer netip.Addr) {
	s.connected, s.countedPeer = true, peer
	s.h.peers.counts.add(peer)
	if f := s.h.flows.claim(s.ep); f != nil {
		s.adopt(f, listener)
	} else {
		s.ep.SocketOptions().SetLinger(listener.lingerOption()) // as Linux does; gVisor does not
		s.activateEndpoint()
	}
	if listener.ackedWrites != nil {
		s.trackAcks()
	}
}
