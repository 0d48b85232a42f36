package gvtcp

import (
	"github.com/ringtail-net/ringtail/stack/internal/limit"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/waiter"
)

// bufferSizes are what a connection had before it got small buffers.
type bufferSizes struct {
	receive, send int64
	auto          bool  // gVisor adapts the size of the receive buffer
	current       int64 // the size that the receive buffer has now
}

const (
	// smallBuffer is for a connection whose peer is above its bound. It is the size of the send
	// buffer, and the room that the receive buffer keeps beyond its content, if they were that
	// large. Half of that room is the window, which must hold a jumbo frame.
	smallBuffer = 32 << 10
	// admitEvery is after how many reviews a connection with a full buffer may receive
	// one segment more. A sender gives up if nothing is acknowledged for long (RFC 9293,
	// section 3.8.3).
	admitEvery = 60
)

// CheckMemory begins a count if a bound could have been reached, or if the number of active connections has doubled. It
// reports whether it did.
func (s *Set) CheckMemory() bool {
	if s.all.Len() == 0 || s.counting ||
		s.passed < max(s.cfg.Memory.Room()/s.cfg.Cores, 1024*s.active.Len()) && s.active.Len() <= 2*s.kept+64 {
		return false
	}
	s.count()
	return true
}

// scheduleReview counts again after a while, and so on for as long as connections have small buffers. A connection that waits
// for its buffer to grow has no packet or write by which it would find its new level.
func (s *Set) scheduleReview() {
	if s.reviewing || s.small == 0 {
		return
	}
	s.reviewing = true
	s.cfg.Clock.AfterFunc(limit.ReviewInterval, func() {
		if s.reviews++; s.reviews%admitEvery == 0 {
			s.admits = true
		}
		if !s.counting {
			s.count()
		}
		s.reviewing = false
		s.scheduleReview()
	})
}

// WalkMeasuring starts a walk that brings the memory accounts up to date. Each call of step visits a few connections, and
// reports whether the walk has ended.
func (s *Set) WalkMeasuring() (step func() (ended bool)) { return s.active.Steps(s.measure) }

// count measures the memory of the active connections, and then adapts their buffers.
func (s *Set) count() {
	from := &s.active
	if s.fragments {
		from = &s.all
	}
	s.counting, s.passed, s.fragments = true, 0, false
	from.Walk().InTurns(s.cfg.Clock, s.measure, func() {
		s.active.Walk().InTurns(s.cfg.Clock, s.resize, func() { s.counting, s.admits, s.kept = false, false, s.active.Len() })
	})
}

// measure brings the share of a connection up to date.
func (s *Set) measure(c *entry) {
	if hasEnded(c.ep) {
		s.forget(c)
		return
	}
	held := s.receivedBy(c.ep) + s.sentBy(c.ep)
	s.cfg.Memory.Set(&c.share, held)
	if held == 0 && c.level == 0 && c.conn != nil && !c.conn.orphaned && s.cfg.Meter != nil { // an estimate of 0 proves nothing
		s.active.Remove(&c.inActive)
	} else {
		s.active.Add(&c.inActive, c)
	}
}

// resize gives a connection the level of its peer. Above half of the bound its window shrinks with each call.
func (s *Set) resize(c *entry) {
	if state := c.ep.EndpointState(); state == tcp.StateSynSent || state == tcp.StateSynRecv {
		return // the size of the buffer would determine the window scale
	}
	if c.level > 0 {
		s.cfg.Memory.Report(&c.share) // other cores may have freed memory
	}
	switch l := s.cfg.Memory.Level(&c.share, c.level); {
	case l > 0:
		s.shrink(c, l)
	case c.level > 0:
		s.enlarge(c)
	}
}

// shrink makes the buffers of a connection smaller. Their content stays.
func (s *Set) shrink(c *entry, l tcpconn.Pressure) {
	o := c.ep.SocketOptions()
	receive, send := o.GetReceiveBufferSize(), o.GetSendBufferSize()
	if c.level == 0 {
		c.sizes = bufferSizes{receive: receive, send: send, auto: s.cfg.Meter != nil && !c.ep.RcvAutoParams.Disabled}
		s.shrunk++
		s.small++
		s.scheduleReview()
	}
	// The receive buffer keeps room beyond its content. Otherwise gVisor would drop a
	// retransmitted segment for which the content may be waiting.
	used := int64(s.receivedBy(c.ep))
	size := used + smallBuffer
	if l == tcpconn.Scarce {
		// The window that the peer has is half of the free space, and the peer may fill it.
		size = max(size, used+(receive-used)*5/8)
	}
	size = min(size, receive)
	if used > receive && s.admits {
		size = used
	}
	if c.level, c.sizes.current = l, size; size != receive {
		o.SetReceiveBufferSize(size, true)
	}
	if l >= tcpconn.Exhausted && send > smallBuffer {
		o.SetSendBufferSize(smallBuffer, true)
	}
}

// enlarge restores the buffer sizes from before shrink, except those that the program has set since.
func (s *Set) enlarge(c *entry) {
	o, was := c.ep.SocketOptions(), c.sizes
	c.level = 0
	s.small--
	if o.GetReceiveBufferSize() == was.current {
		o.SetReceiveBufferSize(was.receive, true)
		if was.auto {
			c.ep.RcvAutoParams.Disabled = false
		}
	}
	if o.GetSendBufferSize() == smallBuffer {
		o.SetSendBufferSize(was.send, true)
	}
}

// receivedBy returns how many received bytes of a connection were not read.
func (s *Set) receivedBy(e *tcp.Endpoint) int {
	if s.cfg.Meter != nil {
		return s.cfg.Meter.Received(e)
	}
	n, _ := e.GetSockOptInt(tcpip.ReceiveQueueSizeOption) // 0 with an error
	return n
}

// sentBy returns how many written bytes of a connection are not acknowledged.
func (s *Set) sentBy(e *tcp.Endpoint) int {
	if s.cfg.Meter != nil {
		return s.cfg.Meter.Sent(e)
	}
	if e.EndpointState() == tcp.StateEstablished && e.Readiness(waiter.WritableEvents) == 0 {
		return int(e.SocketOptions().GetSendBufferSize()) // it is full
	}
	return 0
}
