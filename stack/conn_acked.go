package stack

import (
	"sync"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// Writes that are complete when the peer has acknowledged them: api.Acked.
//
// A flow counts the acknowledged bytes. gVisor has no call that returns how many bytes of a send buffer are acknowledged. But
// its TCP probe is called after every processed segment with the state of the endpoint,
// which has the number of bytes in the send buffer. Bytes leave that buffer when they are
// acknowledged. Segments are processed when the host settles, never within a write. So
// countAccepted adds the bytes of later writes to the last number.

// ackTracker receives, for the sockets of a host that need it, how much is acknowledged.
type ackTracker struct {
	on    bool
	ready *readyList

	mu      sync.Mutex // the probe takes it under an endpoint's lock, so gVisor is not called while it is held
	sockets map[tcp.TCPEndpointID]*socket
}

// probe is called by gVisor after each segment that an endpoint has processed.
func (a *ackTracker) probe(state *tcp.TCPEndpointState) {
	a.mu.Lock()
	defer a.mu.Unlock()
	s, ok := a.sockets[state.ID]
	if !ok {
		return
	}
	unacked := max(state.SndBufState.SndBufUsed, 0) // -1 once a FIN is acknowledged
	if unacked != s.ackedWrites.unacked {
		s.ackedWrites.unacked = unacked
		a.ready.add(s)
	}
}

// ackedWrites counts how many bytes of a stream were accepted and how many acknowledged.
type ackedWrites struct {
	id       tcp.TCPEndpointID
	accepted int64 // bytes that the flow or gVisor has accepted
	unacked  int   // of those, not acknowledged; guarded by ackTracker.mu
	// waiting are the writes whose bytes are accepted. Each completes when the first
	// op.Mark bytes of the stream are acknowledged.
	waiting api.OpList
}

func (s *socket) setCompletion(o api.PushCompletion) error {
	switch {
	case !s.h.ackTracker.on:
		return syscall.ENOPROTOOPT
	case o > api.Acked:
		return syscall.EINVAL
	case s.state() != tcp.StateInitial && s.state() != tcp.StateBound:
		return syscall.EISCONN
	case o == api.Accepted:
		s.ackedWrites = nil
	default:
		s.ackedWrites = new(ackedWrites)
	}
	return nil
}

func (s *socket) completion() api.PushCompletion {
	if s.ackedWrites != nil {
		return api.Acked
	}
	return api.Accepted
}

// trackAcks registers the connection of a socket with the probe.
func (s *socket) trackAcks() {
	if s.ackedWrites == nil {
		s.ackedWrites = new(ackedWrites)
	}
	if s.flow != nil {
		return
	}
	id := s.ep.Info().(*stack.TransportEndpointInfo).ID
	s.ackedWrites.id = tcp.TCPEndpointID(id)
	a := &s.h.ackTracker
	a.mu.Lock()
	a.sockets[s.ackedWrites.id] = s
	a.mu.Unlock()
}

func (s *socket) untrackAcks() {
	a := &s.h.ackTracker
	a.mu.Lock()
	if a.sockets[s.ackedWrites.id] == s {
		delete(a.sockets, s.ackedWrites.id)
	}
	a.mu.Unlock()
}

// countAccepted records that the flow or gVisor has accepted n bytes.
func (s *socket) countAccepted(n int) {
	s.h.ackTracker.mu.Lock()
	s.ackedWrites.unacked += n
	s.h.ackTracker.mu.Unlock()
	s.ackedWrites.accepted += int64(n)
}

// completeWrite completes a write whose bytes are accepted, or lets it wait for their
// acknowledgement. A failed write waits for the writes before it too: pushes complete in
// order.
func (s *socket) completeWrite(op *api.Op) {
	if s.ackedWrites == nil {
		op.Complete()
		return
	}
	op.Mark = s.ackedWrites.accepted
	s.ackedWrites.waiting.Push(op)
	s.completeAcked()
}

// completeAcked completes the writes whose bytes are acknowledged, and all writes if the
// connection has failed.
func (s *socket) completeAcked() {
	l := s.ackedWrites
	if l == nil || l.waiting.Len() == 0 {
		return
	}
	s.h.ackTracker.mu.Lock()
	acked := l.accepted - int64(l.unacked)
	s.h.ackTracker.mu.Unlock()
	if s.flow != nil {
		acked = s.flow.Acked()
	}
	for op := l.waiting.Front(); op != nil && op.Mark <= acked; op = l.waiting.Front() {
		l.waiting.Pop()
		op.Complete()
	}
	if l.waiting.Len() > 0 && s.state() == tcp.StateError {
		l.fail(s.connError())
	}
}

// connError returns why the connection has failed: the error of an empty write.
func (s *socket) connError() error {
	if _, err := s.writeStream(opbuf.Source{}); err != nil && err != syscall.EPIPE {
		return err
	}
	return syscall.ECONNRESET
}

// fail completes the waiting writes with err. Writes that have failed already keep their
// error.
func (l *ackedWrites) fail(err error) {
	if l == nil {
		return
	}
	for op := l.waiting.Pop(); op != nil; op = l.waiting.Pop() {
		if op.Err == nil {
			op.Err = err
		}
		op.Complete()
	}
}

// remove removes a cancelled write, and reports whether it was waiting.
func (l *ackedWrites) remove(op *api.Op) bool { return l != nil && l.waiting.Remove(op) }
