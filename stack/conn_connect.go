package stack

import (
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/draining"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// connect executes api.KindConnect. A cancelled connect leaves its handshake under
// way. As on Linux, the next connect returns EALREADY during the handshake. After the
// handshake it returns the result.
func (s *socket) connect(op *api.Op) {
	switch {
	case s.connected && !s.dialed:
		finish(op, syscall.EISCONN) // gVisor returns this only from the second connect on
	case s.listening():
		finish(op, syscall.EOPNOTSUPP)
	case s.connects.Len() > 0, s.dialed && s.connecting():
		finish(op, syscall.EALREADY)
	default:
		s.start(&s.connects, op, s.tryConnect)
	}
}

// tryConnect starts a connection, and later puts the result into op. It returns false
// while the handshake is under way.
func (s *socket) tryConnect(op *api.Op) bool {
	if !s.dialed {
		return s.dial(op)
	}
	if s.connecting() {
		return false
	}
	s.dialed = false
	if s.flow == nil {
		if op.Err = gv.Errno(s.ep.LastError()); op.Err == nil && s.state() == tcp.StateError {
			op.Err = syscall.ECONNABORTED
		}
	} else if s.state() == tcp.StateError {
		op.Err = s.connError() // a reset has followed the handshake
	}
	if op.Err != nil {
		return true
	}
	s.connected = true
	s.idleAfter(draining.IdleAfter)
	s.names(op)
	return true
}

// connecting reports whether a handshake is under way.
func (s *socket) connecting() bool {
	switch s.state() {
	case tcp.StateConnecting, tcp.StateSynSent, tcp.StateSynRecv:
		return true
	}
	return false
}

// updateConnected records that a handshake has succeeded. The stream is connected then
// even if the connect was cancelled.
func (s *socket) updateConnected() {
	if !s.dialed || s.connected || s.connecting() {
		return
	}
	switch s.state() {
	case tcp.StateError, tcp.StateClose:
	default:
		s.connected = true
	}
}

// dial starts a connection. It returns false if the op has to wait, as for the handshake
// of a stream.
func (s *socket) dial(op *api.Op) bool {
	stream, remote := s.network.Stream(), s.destination(op.Addr)
	if stream && s.awaitsBacklog() {
		return false
	}
	to := s.fullAddress(remote)
	switch broadcast, badZone := s.h.net.IsBroadcast(to), s.h.net.CheckZone(remote.Addr(), syscall.ENETUNREACH); {
	case badZone != nil:
		op.Err = badZone
		return true
	case s.leavesLoopback(remote.Addr()), stream && (broadcast || remote.Addr().Unmap().IsMulticast()):
		op.Err = syscall.ENETUNREACH // gVisor would send a SYN all the same, and wait
		return true
	case broadcast && !s.ep.SocketOptions().GetBroadcast():
		op.Err = syscall.EACCES // as a write returns
		return true
	case stream && !s.h.net.MayResolve(remote.Addr()):
		op.Err = syscall.EHOSTUNREACH
		return true
	case stream && s.hasFlowTo(to), s.claimed != 0 && !s.claimPort(binding{at: s.name(s.localAddress()), peer: s.name(to)}):
		op.Err = syscall.EADDRNOTAVAIL
		return true
	}
	if stream {
		s.choosePort(to)
	}
	defer s.h.sockets.update(s)
	s.localAddr = tcpip.FullAddress{} // connecting binds the socket to an address
	err := s.connectEndpoint(to)
	if _, started := err.(*tcpip.ErrConnectStarted); started {
		s.dialed = true
		if s.h.flows.on {
			s.h.flows.dialing[s.ep] = s
		}
		s.activateEndpoint()
		if s.ackedWrites != nil {
			s.trackAcks()
		}
		s.h.readySockets.add(s) // a connection to this host may be established already
		return false
	}
	if stream {
		op.Err = gv.PortErrno(err, syscall.EADDRNOTAVAIL)
		return true
	}
	op.Err = gv.Errno(err)
	if err == nil {
		s.names(op)
		s.peer = op.Peer
		s.h.datagrams.disown(s)
	}
	return true
}
