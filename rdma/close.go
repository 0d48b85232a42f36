//go:build rdma && cgo && linux

package rdma

import (
	"net"
	"slices"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// A close ends the stream by a message, and disconnects when the peer's device has acknowledged it. A reset disconnects
// without that message.

func (s *socket) executeClose(op *api.Op) {
	s.closing = op
	unread := s.hasUnread()
	linger := time.Duration(optionOf[api.Linger](s))
	if linger == 0 {
		s.endOps()
		s.fail(net.ErrClosed)
	}
	if linger <= 0 || s.state != connected || unread {
		s.close(unread || op.Whole && s.writes.Len() > 0)
		return
	}
	s.lingering = time.AfterFunc(linger, func() {
		s.h.mu.Lock()
		defer s.h.mu.Unlock()
		s.endLinger()
	})
	if s.endReads(); !op.Whole {
		s.endWrites(net.ErrClosed)
	}
	s.closed = true
	s.progress()
}

// endLinger cuts off the writes for which a close has waited.
func (s *socket) endLinger() {
	if s.lingering != nil {
		s.lingering.Stop()
		s.lingering = nil
		s.close(s.writes.Len() > 0)
	}
}

// close ends the pending ops. Bytes that the stream has taken are still sent, also before a reset.
func (s *socket) close(reset bool) {
	s.closed, s.resets = true, reset
	s.endOps()
	for len(s.backlog) > 0 {
		s.backlog[0].free()
	}
	s.progress()
}

func (s *socket) endReads() {
	for _, l := range []*api.OpList{&s.connects, &s.accepts, &s.reads} {
		for op := l.Pop(); op != nil; op = l.Pop() {
			finish(op, net.ErrClosed)
		}
	}
}

func (s *socket) endOps() {
	s.endReads()
	s.endWrites(net.ErrClosed)
	for op := range s.unacked.All() {
		s.abortWrite(op, net.ErrClosed)
	}
}

// continueClose frees the socket when the peer needs nothing more. The close completes after all other ops.
func (s *socket) continueClose() {
	if s.state != connected || s.err != nil || s.writes.Len() == 0 && s.stream.Settled() {
		s.free()
	}
	if op := s.closing; op != nil && s.lingering == nil && s.unacked.Len() == 0 {
		s.closing = nil
		op.Complete()
	}
}

// fail ends a socket, unless err is nil or it has failed before. Bytes that have arrived can still be read.
func (s *socket) fail(err error) {
	if err == nil || s.err != nil {
		return
	}
	if s.err = err; s.state == connected {
		s.id.Disconnect()
	} else if s.listener != nil { // the program will never see it
		s.closed = true
	}
	if s.pair != nil {
		s.pair.Stop()
	}
}

// free releases all that the socket has of the device. It has no pending op but writes and the close.
func (s *socket) free() {
	s.fail(syscall.EPIPE)
	s.completeWrites()
	if l := s.listener; l != nil {
		l.backlog = slices.DeleteFunc(l.backlog, func(c *socket) bool { return c == s })
	}
	if s.lingering != nil {
		s.lingering.Stop()
	}
	for s.returnLoan() {
	}
	if s.pair != nil {
		s.pair.Close()
	}
	if s.queue != nil {
		s.queue.users--
	}
	delete(s.h.byID, s.id)
	delete(s.h.byNumber, s.number)
	s.id.Close()
	s.state, s.closed, s.queue, s.pair, s.lingering = freed, true, nil, nil, nil
}
