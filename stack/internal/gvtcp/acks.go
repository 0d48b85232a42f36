package gvtcp

import (
	"sync"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/waiter"
)

// gVisor has no call that returns how many bytes are acknowledged, and no event for it. This file finds out in two ways:
//
//   - gVisor calls its TCP probe after each segment with the state of the endpoint, which has the number of bytes in the send
//     buffer. Bytes leave that buffer when they are acknowledged. The probe copies much, so only api.Acked uses it.
//   - gVisor wakes writers when less than half of the send buffer is in use. So a tiny buffer reports that it is empty.

// An ackTracker has the connections that count their acknowledged bytes.
type ackTracker struct {
	mu    sync.Mutex // the probe takes it under an endpoint's lock, so gVisor is not called while it is held
	conns map[tcp.TCPEndpointID]*Conn
}

type ackCount struct {
	id      tcp.TCPEndpointID
	unacked int // of the written bytes; guarded by ackTracker.mu
}

// Probe must get each state that gVisor's TCP probe gets, if a Conn calls TrackAcks. Any goroutine may call it.
func (s *Set) Probe(state *tcp.TCPEndpointState) {
	s.acks.mu.Lock()
	defer s.acks.mu.Unlock()
	unacked := max(state.SndBufState.SndBufUsed, 0) // -1 once a FIN is acknowledged
	if c := s.acks.conns[state.ID]; c != nil && unacked != c.acks.unacked {
		c.acks.unacked = unacked
		c.listener.NotifyEvent(waiter.WritableEvents)
	}
}

// TrackAcks makes Acked work, and notifies the listener of each ACK. It is called after the dial or the accept, before any write.
func (c *Conn) TrackAcks() {
	t, id := &c.set.acks, tcp.TCPEndpointID(c.id())
	t.mu.Lock()
	defer t.mu.Unlock()
	c.acks, t.conns[id] = &ackCount{id: id}, c
}

func (c *Conn) untrackAcks() {
	if c.acks == nil {
		return
	}
	t := &c.set.acks
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.conns[c.acks.id] == c {
		delete(t.conns, c.acks.id)
	}
}

// countWritten counts the bytes of a write, and adds them to the last number from the probe. No segment is processed within a write.
func (c *Conn) countWritten(n int) {
	if c.written += int64(n); c.acks != nil {
		c.set.acks.mu.Lock()
		c.acks.unacked += n
		c.set.acks.mu.Unlock()
	}
}

// Acked returns how many bytes of the stream the peer has acknowledged, or 0 without TrackAcks.
func (c *Conn) Acked() int64 {
	if c.acks == nil {
		return 0
	}
	c.set.acks.mu.Lock()
	defer c.set.acks.mu.Unlock()
	return c.written - int64(c.acks.unacked)
}

// HasUnacked reports whether the peer has not acknowledged all bytes that were written.
func (c *Conn) HasUnacked() bool {
	if c.set.cfg.Meter != nil {
		return c.set.sentBy(c.ep.(*tcp.Endpoint)) > 0
	}
	return !c.isEmpty()
}

func (c *Conn) isEmpty() bool {
	o := c.ep.SocketOptions()
	defer o.SetSendBufferSize(o.GetSendBufferSize(), false)
	o.SetSendBufferSize(1, false) // then only an empty buffer has room
	return c.ep.Readiness(waiter.WritableEvents) != 0
}

const (
	// drainSize is the size of a send buffer whose writers gVisor wakes when it is empty.
	drainSize = 2
	// foreignPollInterval is how often AwaitAcks checks for an ACK that gVisor's own goroutines may not have reported.
	foreignPollInterval = 20 * time.Millisecond
)

// AwaitAcks reports whether bytes are unacknowledged. If so, the listener is notified when none are left. Nothing may be
// written afterwards.
func (c *Conn) AwaitAcks() (unacked bool) {
	if o := c.ep.SocketOptions(); o.GetSendBufferSize() != drainSize {
		o.SetSendBufferSize(drainSize, true)
	}
	if state := c.State(); state != tcp.StateEstablished && state != tcp.StateCloseWait {
		return false
	}
	if c.ep.Readiness(waiter.WritableEvents) == 0 {
		return true // at least drainSize bytes: gVisor reports when they are acknowledged
	}
	if c.isEmpty() {
		return false
	}
	if c.set.cfg.Foreign { // gVisor does not report an ACK that arrives while the size is 1
		c.set.cfg.Clock.AfterFunc(foreignPollInterval, func() { c.listener.NotifyEvent(waiter.WritableEvents) })
	}
	return true
}

// AwaitFinAck makes a released Conn notify its listener when the FIN is acknowledged. The send buffer gets the size 0. The
// number of bytes in use falls below 0 when the FIN, which takes no room, has been acknowledged.
func (c *Conn) AwaitFinAck() {
	c.watch(true)
	c.ep.SocketOptions().SetSendBufferSize(0, true)
}
