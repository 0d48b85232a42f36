package stack

import (
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/waiter"
)

// Shutdown and close of streams whose peer must not take a part of the data for all of
// it: api.Request.Whole.
//
// A write that waits for room has bytes that TCP does not have yet. If TCP sent the
// FIN now, the peer would receive an orderly end of the stream in the middle of that
// write. So the FIN of a shutdown waits until such writes are complete, and a close that
// interrupts them resets the connection. The reset is sent when the peer has acknowledged
// all bytes that TCP has accepted: an immediate reset would discard them.

func (s *socket) executeShutdown(op *api.Op) {
	how := op.How
	if op.Whole && how&api.ShutWrite != 0 && s.hasWrites() {
		s.finPending = true
		how &^= api.ShutWrite
	}
	err := gv.Errno(s.shutdown(how))
	if l := s.sharedListener(); l != nil && !s.listening() {
		l.fail(syscall.EINVAL) // as an accept does from now on
		s.updateClaim()
		s.unshare(op, err)
		return
	}
	finish(op, err)
}

func (s *socket) shutdown(how api.Shut) tcpip.Error {
	defer s.h.readySockets.add(s) // a waiting read may have reached the end of the stream
	var err tcpip.Error
	if f := s.flow; f == nil {
		err = s.shutdownEndpoint(how)
	} else if f.State() >= tcpconn.TimeWait {
		err = &tcpip.ErrNotConnected{}
	} else if how&api.ShutWrite != 0 {
		f.CloseWrite(f.now())
		f.markChanged()
	}
	if err == nil {
		s.shut |= how
		s.shutReceive()
	}
	return err
}

// shutdownEndpoint gives gVisor only the send direction of a connected stream: see shutReceive.
func (s *socket) shutdownEndpoint(how api.Shut) tcpip.Error {
	var f tcpip.ShutdownFlags
	if how&api.ShutRead != 0 && !s.connected {
		f |= tcpip.ShutdownRead
		s.resetUnaccepted()
	}
	if how&api.ShutWrite != 0 {
		f |= tcpip.ShutdownWrite
	}
	s.allowsFastSend = false
	return s.ep.Shutdown(f)
}

// shutReceive shuts down the receive side of a stream that was shut down in
// both directions. From then on received data resets the connection. While data is
// left to read, shutReceive does nothing, and a later read calls it again: gVisor would
// reset the connection for unread data, which only a close should do.
func (s *socket) shutReceive() {
	switch {
	case !s.connected || s.shut != api.ShutRead|api.ShutWrite || s.unread() > 0:
	case s.flow != nil:
		s.flow.Refuse()
	default:
		s.ep.Shutdown(tcpip.ShutdownRead)
	}
}

// hasWrites reports whether writes of a connection wait for room.
func (s *socket) hasWrites() bool { return s.connected && s.failure == nil && s.writes.Len() > 0 }

// isWriting reports whether writes wait for room, or for their acknowledgement
// (api.Acked).
func (s *socket) isWriting() bool {
	return s.hasWrites() || s.ackedWrites != nil && s.ackedWrites.waiting.Len() > 0
}

// endWrites executes the shutdown or the close that waits until all writes are complete.
func (s *socket) endWrites() {
	if s.finPending && s.writes.Len() == 0 {
		s.finPending = false
		s.shutdown(api.ShutWrite) // fails if the connection has ended
		for op := s.afterFin.Pop(); op != nil; op = s.afterFin.Pop() {
			op.Err = syscall.EPIPE
			s.complete(op)
		}
	}
	s.checkLinger()
}

// closeResets reports whether every close resets the connection: SO_LINGER with 0 s.
func (s *socket) closeResets() bool {
	l := s.lingerOption()
	return l.Enabled && l.Timeout == 0
}

// drainSize is the send buffer size with which gVisor wakes writers when the buffer is
// empty: it wakes them when less than half is in use.
const drainSize = 2

// closeUnfinished replaces the close of the endpoint if a write was incomplete.
func (s *socket) closeUnfinished() {
	s.setOption(api.Linger(0)) // release sends a reset
	if s.flow == nil {
		s.ep.SocketOptions().SetSendBufferSize(drainSize, true)
	}
	s.resetUnfinished()
}

// resetUnfinished resets an unfinished stream when the peer has acknowledged everything, or
// has sent data that will not be read (RFC 2525, section 2.17).
func (s *socket) resetUnfinished() {
	if !s.unfinished || s.hasUnacked() && s.unread() == 0 {
		return
	}
	s.unfinished = false
	s.release()
}

// hasUnacked reports whether the send buffer of an unfinished stream holds bytes.
func (s *socket) hasUnacked() bool {
	if s.flow != nil {
		return s.flow.Unacked() > 0
	}
	switch s.state() {
	case tcp.StateEstablished, tcp.StateCloseWait:
	default:
		return false
	}
	if s.ep.Readiness(waiter.WritableEvents) == 0 {
		return true // at least drainSize bytes: gVisor reports when they are acknowledged
	}
	o := s.ep.SocketOptions()
	o.SetSendBufferSize(1, false)
	defer o.SetSendBufferSize(drainSize, false)
	if s.ep.Readiness(waiter.WritableEvents) != 0 {
		return false
	}
	if s.h.foreign { // gVisor does not report an acknowledgement that arrives while the size is 1
		s.h.clock.AfterFunc(foreignPollInterval, func() { s.h.readySockets.add(s) })
	}
	return true
}
