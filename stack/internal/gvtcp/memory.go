package gvtcp

import (
	"github.com/ringtail-net/ringtail/stack/internal/gvtcp/workaround"
	"github.com/ringtail-net/ringtail/stack/internal/limit"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/waiter"
)

// bufferSizes records the buffer sizes that a connection had before they were shrunk.
type bufferSizes struct {
	receive, send int64 // in bytes
	auto          bool  // gVisor was autotuning the receive buffer
	current       int64 // the size to which shrink has set the receive buffer
}

const (
	// smallBuffer limits a connection whose peer is above its memory limit. It is the size of the
	// send buffer, and the free space of the receive buffer, unless they were already smaller.
	smallBuffer = 32 << 10
	// leastSegments is how many segments that free space holds in any case. The window is half of it,
	// rounded down, and must hold two. With less than one, Linux waits for its persist timer.
	leastSegments = 5
	// admitEvery is the number of reviews after which a connection with a full buffer may receive
	// one more segment. A sender gives up if nothing is acknowledged for a long time (RFC 9293,
	// section 3.8.3).
	admitEvery = 60
)

// CheckMemory begins a count if a memory limit could have been reached, or if the number of active
// connections has doubled. It reports whether it has begun a count.
func (s *Set) CheckMemory() bool { return s.all.Len() > 0 && s.checkMemory() }

// checkMemory is the slow path of CheckMemory.
func (s *Set) checkMemory() bool {
	if s.counting {
		return false
	}
	nearLimit := s.passed >= max(s.cfg.Memory.Room()/s.cfg.Cores, 1024*s.active.Len())
	doubled := s.active.Len() > 2*s.kept+64
	if !nearLimit && !doubled {
		return false
	}
	s.count()
	return true
}

// scheduleReview repeats the count periodically while any connection has small buffers. A
// connection that waits for its buffer to grow has no packets or writes, so nothing else would
// update its pressure level.
func (s *Set) scheduleReview() {
	if s.reviewing || s.small == 0 {
		return
	}
	s.reviewing = true
	s.cfg.Clock.AfterFunc(limit.ReviewInterval, func() {
		s.reviews++
		if s.reviews%admitEvery == 0 {
			s.admits = true
		}
		if !s.counting {
			s.count()
		}
		s.reviewing = false
		s.scheduleReview()
	})
}

// WalkMeasuring starts a walk that brings the memory accounts up to date. Each call of step visits
// a few connections, and reports whether the walk has ended.
func (s *Set) WalkMeasuring() (step func() (ended bool)) { return s.active.Steps(s.measure) }

// count measures the memory of the active connections, and then adapts their buffers.
func (s *Set) count() {
	from := &s.active
	if s.fragments {
		from = &s.all
	}
	s.counting = true
	s.passed = 0
	s.fragments = false
	from.Walk().InTurns(s.cfg.Clock, s.measure, func() {
		s.active.Walk().InTurns(s.cfg.Clock, s.resize, func() {
			s.counting = false
			s.admits = false
			s.kept = s.active.Len()
		})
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
	isEmpty := held == 0 && s.cfg.Meter != nil // an estimate of 0 proves nothing
	hasSocket := c.conn != nil && !c.conn.orphaned
	if isEmpty && hasSocket && c.level == 0 {
		s.active.Remove(&c.inActive)
	} else {
		s.active.Add(&c.inActive, c)
	}
}

// resize adapts the buffers of a connection to the pressure level of its peer. While the peer is
// above half of its limit, each call shrinks the window further.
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

// shrink reduces the buffers of a connection, without discarding their contents.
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
	size := used + int64(max(smallBuffer, leastSegments*workaround.ConnectionOf(c.ep).MSS))
	if l == tcpconn.Scarce {
		// The advertised window is half of the free space, and the peer may still fill it.
		size = max(size, used+(receive-used)*5/8)
	}
	size = min(size, receive)
	if used > receive && s.admits {
		size = used
	}
	c.level = l
	c.sizes.current = size
	if size != receive {
		o.SetReceiveBufferSize(size, true)
	}
	if l >= tcpconn.Exhausted && send > smallBuffer {
		o.SetSendBufferSize(smallBuffer, true)
	}
}

// enlarge restores the buffer sizes from before shrink. It keeps a size that the program has set in
// the meantime.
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
