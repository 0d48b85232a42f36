package kernel

import (
	"net"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"golang.org/x/sys/unix"
)

// Two cases in which shutting down or closing a stream takes more than a system call:
//
//   - api.Request.Whole. A write that waits has bytes that the kernel has not accepted. A FIN
//     sent now would be a regular end of the stream in the middle of that write. So the FIN of
//     a shutdown follows such writes, and a close that cuts them off resets the connection.
//     The reset is sent after the peer has acknowledged the bytes that the kernel has
//     accepted, because an earlier reset would discard them.
//   - api.Linger above zero. With SO_LINGER, close(2) would block a thread for that time, also
//     for non-blocking sockets. So the stream is shut down, and closed when epoll reports that
//     the peer has acknowledged the FIN.
//     SO_LINGER also counts whole seconds, and ends early at a signal of Go's scheduler.

// A phase is the state of a socket between open and closed.
type phase uint8

const (
	phaseOpen   phase = iota
	phaseWrites       // closed; writes that wait continue until the timer fires
	phaseFIN          // closed; the close waits for the acknowledgement of the FIN, or for the timer
	phaseReset        // closed, and a write was cut off; to be reset once all bytes are acknowledged
	phaseClosed       // the descriptor is closed
)

func (s *socket) executeShutdown(op *api.Op) {
	how := op.How
	// If writes are waiting for the handshake, shutdown(2) would abort the handshake.
	awaitsHandshake := how == api.ShutWrite && s.dialed && s.writes.Len() > 0
	if op.Whole && how&api.ShutWrite != 0 && (s.hasWrites() || awaitsHandshake) {
		s.fin = true
		how &^= api.ShutWrite
	}
	// Linux cannot undo SHUT_RD, as a graceful close must. So a queue's connection reports the EOF
	// by itself, until its other direction is shut down too.
	if op.Whole && how|s.shut == api.ShutRead && s.isEstablished() {
		s.shut = api.ShutRead
		s.serve(0)
		s.finish(op, nil)
		return
	}
	s.finish(op, s.shutdown(how))
}

// shutdown shuts directions down; how may be zero. Epoll reports that as an event, which ends
// the ops that wait.
func (s *socket) shutdown(how api.Shut) (err error) {
	switch how | s.shut&api.ShutRead {
	case api.ShutRead:
		err = unix.Shutdown(s.fd, unix.SHUT_RD)
	case api.ShutWrite:
		err = unix.Shutdown(s.fd, unix.SHUT_WR)
	case api.ShutRead | api.ShutWrite:
		err = unix.Shutdown(s.fd, unix.SHUT_RDWR)
	}
	if err == nil {
		s.shut |= how
	}
	return err
}

func (s *socket) isEstablished() bool { return s.network.Stream() && s.tcpState() == tcpEstablished }

func (s *socket) hasWrites() bool {
	return s.network.Stream() && s.writes.Len() > 0 && s.hasConnected()
}

// endWrites sends the FIN of an earlier shutdown once no write waits, and fails the writes
// after that shutdown.
func (s *socket) endWrites() {
	if !s.fin || s.writes.Len() > 0 || s.connects.Len() > 0 {
		return
	}
	s.fin = false
	s.shutdown(api.ShutWrite) // fails if the connection has ended
	s.endAll(&s.refused, unix.EPIPE)
}

func (s *socket) executeClose(op *api.Op) {
	cut := op.Whole && s.hasWrites()
	waits := s.linger > 0 && s.hasConnected() && !s.hasUnread()
	if !waits {
		s.end(net.ErrClosed)
		if cut && s.linger != 0 {
			s.startReset()
		} else {
			s.release(s.linger == 0)
		}
		s.finish(op, nil)
		return
	}
	s.closing = op
	s.timer = s.after(s.linger, func() { s.endLinger(nil) })
	if s.phase = phaseWrites; cut {
		s.endReads(net.ErrClosed)
	} else {
		s.end(net.ErrClosed)
	}
	s.continueClose()
}

func (s *socket) continueClose() {
	switch s.phase {
	case phaseWrites:
		s.progress(&s.writes, &s.writable)
		if s.writes.Len() > 0 {
			if s.hasUnread() {
				s.endLinger(nil) // unread bytes make the close a reset, which would discard the rest of the writes
			}
			return
		}
		s.endAll(&s.refused, unix.EPIPE)
		s.phase = phaseFIN
		s.shutdown(api.ShutRead | api.ShutWrite) // fails if the connection has ended
		if s.await(eventsIn) != nil {
			s.endLinger(nil) // epoll cannot report the acknowledgement
			return
		}
		fallthrough
	case phaseFIN:
		switch s.tcpState() {
		case tcpFinWait1, tcpClosing, tcpLastAck:
		default:
			s.endLinger(nil)
		}
	case phaseReset:
		s.tryReset()
	}
}

// endLinger completes a close that waits.
func (s *socket) endLinger(err error) {
	op := s.closing
	if op == nil {
		return // the timer fired while the close was completed
	}
	s.closing = nil
	s.timer.Stop()
	cut := s.writes.Len() > 0
	s.end(net.ErrClosed)
	if cut {
		s.startReset()
	} else {
		s.release(false)
	}
	s.finish(op, err)
}

// maxStall is how long a peer may acknowledge nothing before its connection is reset. Without a limit, a peer that
// does not read and answers window probes would keep the descriptor open for ever. Linux has a similar limit for
// connections whose program has ended (tcp_orphan_retries).
const maxStall = 2 * time.Minute

// startReset resets a connection once the peer has acknowledged all bytes that the kernel has
// accepted, or nothing for maxStall.
func (s *socket) startReset() {
	s.phase, s.resetInterval, s.ackedAt = phaseReset, time.Millisecond, time.Now()
	s.tryReset()
}

// tryReset resets a stream in phaseReset if all its bytes are acknowledged, if none was for maxStall, or if bytes have
// arrived that the program will not read (RFC 2525, section 2.17). Otherwise it sets a timer to check again, because
// epoll does not report that data was acknowledged. The interval starts at 1 ms and doubles up to 1 s.
func (s *socket) tryReset() {
	info, err := unix.GetsockoptTCPInfo(s.fd, unix.IPPROTO_TCP, unix.TCP_INFO)
	if err != nil || info.State == tcpClose || info.Unacked+info.Notsent_bytes == 0 || s.hasUnread() {
		s.release(true)
		return
	}
	if info.Bytes_acked != s.acked {
		s.acked, s.ackedAt = info.Bytes_acked, time.Now()
	} else if time.Since(s.ackedAt) > maxStall {
		s.release(true)
		return
	}
	if s.timer != nil {
		s.timer.Stop()
	}
	s.timer = s.after(s.resetInterval, func() {
		if s.phase == phaseReset {
			s.tryReset()
		}
	})
	s.resetInterval = min(2*s.resetInterval, time.Second)
}

// hasUnread reports whether bytes have arrived that the program has not read.
func (s *socket) hasUnread() bool { return unread(s.fd) > 0 }

// release closes the descriptor. The kernel still sends the bytes that it has accepted, unless
// reset is set.
func (s *socket) release(reset bool) {
	if s.timer != nil {
		s.timer.Stop()
	}
	if reset && s.network.Stream() {
		// It does not fail: the option can be set in every state of a connection.
		_ = unix.SetsockoptLinger(s.fd, unix.SOL_SOCKET, unix.SO_LINGER, &unix.Linger{Onoff: 1})
	}
	if s.stats != nil {
		s.stats.Remove()
	}
	if s.t.ports != nil {
		s.t.ports.remove(s)
	}
	if s.listening && s.interest != 0 {
		// Package split shares listeners with other processes, and epoll keeps a socket until its last close.
		_ = unix.EpollCtl(s.epoll, unix.EPOLL_CTL_DEL, s.fd, nil)
	}
	s.groups.close()
	if !s.detached {
		unix.Close(s.fd) // closes the descriptor even if it returns an error
	}
	s.phase = phaseClosed
}

// abort ends a socket because its transport is closed.
//
// If that cuts off a write, a reset would discard the earlier writes too. A client is reset anyway, as
// on a host's own stack. A dialed peer is reset only once it has those bytes. If the process exits before
// that, the kernel delivers them and sends a FIN.
func (s *socket) abort() {
	cut := s.phase == phaseReset || s.hasWrites()
	s.end(net.ErrClosed)
	if cut && s.dialed && s.linger != 0 {
		s.startReset()
	} else {
		s.release(cut || s.linger == 0)
	}
	if s.closing != nil {
		s.finish(s.closing, net.ErrClosed)
		s.closing = nil
	}
}

// resetOnClose makes Close reset all connections.
func (t *transport) resetOnClose() { t.each(func(s *socket) { s.linger = 0 }) }

// dropLinger keeps the close of c from waiting, as Linux does for a process that exits. A linger of zero stays.
func dropLinger(c *net.TCPConn) {
	raw, err := c.SyscallConn()
	if err != nil {
		return
	}
	_ = raw.Control(func(fd uintptr) { // fails if the connection is closed already
		if l, err := unix.GetsockoptLinger(int(fd), unix.SOL_SOCKET, unix.SO_LINGER); err == nil && l.Linger != 0 {
			_ = unix.SetsockoptLinger(int(fd), unix.SOL_SOCKET, unix.SO_LINGER, new(unix.Linger))
		}
	})
}

// limitStall makes the kernel give up on a connection after maxStall, unless it has a user timeout already.
func limitStall(fd int) {
	if ms, err := unix.GetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT); err == nil && ms == 0 {
		_ = unix.SetsockoptInt(fd, unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, int(maxStall.Milliseconds()))
	}
}

// after calls f after d, under the socket's lock.
func (s *socket) after(d time.Duration, f func()) *time.Timer {
	return time.AfterFunc(d, func() {
		s.lock()
		f()
		s.unlock()
		s.t.complete()
	})
}
