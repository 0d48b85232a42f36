package stack

import (
	"net"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// A close that waits: api.Linger above zero (SO_LINGER). The close is complete when the
// peer has acknowledged everything that was sent, including the FIN, when the connection
// has failed, or when the time is over. In the last case the connection goes on in the
// background, like after a close that does not wait. Linux does the same. With
// api.Request.Whole, writes that wait for room go on during that time.
//
// gVisor leaves the waiting to its caller. It reports the end of a connection. It does not
// report the acknowledgement of the FIN, after which the peer may still send or read. But
// gVisor wakes writers when less than half of the send buffer is in use. So the send buffer
// of a closed socket gets the size 0. The number of bytes in use falls below 0 when the FIN,
// which takes no room, has been acknowledged.

// lingering is a socket whose close waits.
type lingering struct {
	op    *api.Op // the close, also in Host.lingers; nil: none waits. Meanwhile no other op is executed
	timer *timers.Timer
}

func (s *socket) executeClose(op *api.Op) {
	limit := time.Duration(0)
	if l := s.lingerOption(); s.network.Stream() && l.Enabled {
		limit = l.Timeout
	}
	if op.Whole && limit > 0 && s.isWriting() && s.unread() == 0 {
		s.endReads(net.ErrClosed)
		s.startLinger(op, limit)
		return
	}
	s.unfinished = op.Whole && s.hasWrites() && !s.closeResets()
	s.close()
	if s.sharedListener() != nil && !s.isCopy() {
		s.unshare(op, nil)
		return
	}
	if limit <= 0 || !s.isFinUnacked() {
		finish(op, nil)
		return
	}
	s.startLinger(op, limit)
	s.reportFinAck()
	s.checkLinger() // with Config.Foreign the FIN may have been acknowledged meanwhile
}

// startLinger makes a close wait for at most limit.
func (s *socket) startLinger(op *api.Op, limit time.Duration) {
	s.h.lingers.Push(op)
	s.linger = lingering{op, s.h.clock.AfterFunc(limit, func() { s.endLinger(nil) })}
}

// reportFinAck makes gVisor notify the socket when the FIN is acknowledged.
func (s *socket) reportFinAck() {
	if s.flow != nil {
		return // it reports every change
	}
	s.wq.EventRegister(&s.entry)
	s.ep.SocketOptions().SetSendBufferSize(0, true)
}

// isFinUnacked reports whether the FIN of a closed stream, and perhaps data before it, is
// not acknowledged.
func (s *socket) isFinUnacked() bool {
	switch s.state() {
	case tcp.StateFinWait1, tcp.StateClosing, tcp.StateLastAck:
		return true
	}
	return false
}

// checkLinger completes the close that waits if it is due.
func (s *socket) checkLinger() {
	if s.linger.op == nil {
		return
	}
	if !s.closed { // the close waits for writes
		if s.isWriting() {
			if s.unread() > 0 {
				s.endLinger(nil) // unread data makes the close a reset, which discards these writes
			}
			return
		}
		s.close()
		s.reportFinAck()
	}
	if !s.isFinUnacked() {
		s.endLinger(nil)
	}
}

// endLinger completes the close that waits, with err.
func (s *socket) endLinger(err error) {
	l := s.linger
	s.linger = lingering{}
	l.timer.Stop()
	s.h.lingers.Remove(l.op)
	if !s.closed {
		s.unfinished = s.hasWrites()
		s.close()
	} else if s.flow == nil {
		s.wq.EventUnregister(&s.entry)
	}
	finish(l.op, err)
}

// endLingers completes all closes that wait.
func (h *Host) endLingers(err error) {
	for op := range h.lingers.All() {
		op.Sock.(*socket).endLinger(err)
	}
}
