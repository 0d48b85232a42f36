package tcpconn

import (
	"cmp"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/congestion"
)

// A connection has no timers that are started and stopped. Each deadline follows from its state.

const (
	// timeWait is how long TIME-WAIT lasts, and how long a closed connection waits for the peer's FIN, as on Linux.
	timeWait = time.Minute
	// giveUp is how long a connection waits for an acknowledgement: as long as Linux's 15 retransmissions take.
	giveUp = 924600 * time.Millisecond
)

// Deadline returns when Tick has to be called, or Never. An earlier call does no harm.
func (c *Conn) Deadline() int64 {
	s := &c.snd
	switch {
	case c.state >= TimeWait || c.endAt != Never:
		return c.endAt
	case !s.isWaiting():
		return min(c.keepAliveAt(), c.rcv.delayed.at)
	}
	at := min(c.rcv.delayed.at, c.giveUpAt(), s.timeoutAt(), c.probeAt(), s.recovery.reorderAt)
	if s.pacer.waits {
		at = min(at, s.pacer.at)
	}
	if s.spacing {
		at = min(at, s.spacedAt())
	}
	return at
}

// IsDueBefore reports whether Deadline is before a time. For a single segment in flight it seldom has to compute that.
func (c *Conn) IsDueBefore(t int64) bool {
	s := &c.snd
	if s.path.InFlight > 0 && s.fin == Never && s.hasOneSegment() && t <= s.timerFrom+int64(ackDelay) && t-s.progressAt <= int64(giveUp) &&
		s.recovery.state == open && s.board.sacked == 0 && s.recovery.reorderAt == Never && !s.pacer.waits && c.UserTimeout == 0 &&
		!s.spacing && t <= c.rcv.delayed.at {
		return false
	}
	return c.Deadline() < t
}

// Tick does what is due.
func (c *Conn) Tick(now int64) {
	s := &c.snd
	s.pacer.waits, s.spacing = false, false // Next finds out again
	if r := &c.rcv; now >= r.delayed.at && c.state < TimeWait {
		r.ack, r.delayed.at = max(r.ack, AckSoon), Never
	}
	switch {
	case c.state >= TimeWait || c.endAt != Never:
		if now >= c.endAt {
			c.end(Closed)
		}
	case !s.isWaiting():
		s.freeMemory() // an idle connection keeps no memory of a large window
		if now >= c.keepAliveAt() {
			c.sendKeepAlive(now)
		}
	case now >= c.giveUpAt():
		c.failByTimeout()
	case now >= s.recovery.reorderAt:
		c.findLosses(&congestion.Ack{Now: now})
	case c.probeAt() != Never && now >= min(c.probeAt(), s.timeoutAt()): // RFC 8985, section 7.2: in place of a timeout too
		c.probe(now)
	case now >= s.timeoutAt():
		c.timeOut(now)
	}
}

func (c *Conn) failByTimeout() { c.fail(cmp.Or(c.softErr, error(syscall.ETIMEDOUT))) }

// timeoutAt returns when the retransmission timer expires. It runs while segments are unacknowledged or the peer's window
// is closed, and not while bytes only wait for the device.
func (s *sender) timeoutAt() int64 {
	if s.acked == s.next && s.edge > s.next {
		return Never
	}
	if s.board.isReneged() { // a peer may also acknowledge such bytes in several ACKs, so Linux waits this long too
		return s.timerFrom + int64(max(s.path.SRTT/2, minProbeTimeout))
	}
	return s.timerFrom + int64(s.rtt.timeout(&s.path))
}

// giveUpAt returns when a connection whose bytes are not acknowledged fails. A window may stay closed for as long as the
// peer answers (RFC 9293, section 3.8.6.1), unless the program has closed the connection and memory is short (RFC 6429).
func (c *Conn) giveUpAt() int64 {
	s := &c.snd
	switch {
	case c.UserTimeout > 0:
		return after(s.progressAt, c.UserTimeout)
	case s.edge <= s.acked && (!c.orphan || c.Pressure == 0):
		return max(s.progressAt, c.heardAt) + int64(giveUp)
	}
	return s.progressAt + int64(giveUp)
}

// after returns the time that is d later, or the last one before Never.
func after(t int64, d time.Duration) int64 { return t + min(int64(d), Never-1-t) }

// KeepAlive makes a connection that was silent for Idle probe its peer every Interval. It fails after Count probes
// without an answer (RFC 9293, section 3.8.4). Options.UserTimeout replaces Count if it is set, as on Linux.
type KeepAlive struct {
	On       bool
	Idle     time.Duration
	Interval time.Duration
	Count    int
}

type keepAlive struct {
	KeepAlive
	probes int   // without an answer
	since  int64 // when the last one was sent, or the option was set
}

// KeepAlive returns what SetKeepAlive has set.
func (c *Conn) KeepAlive() KeepAlive { return c.keepAlive.KeepAlive }

// SetKeepAlive sets the option. The idle time begins now.
func (c *Conn) SetKeepAlive(k KeepAlive, now int64) { c.keepAlive = keepAlive{k, 0, now} }

func (c *Conn) keepAliveAt() int64 {
	switch k := &c.keepAlive; {
	case !k.On:
		return Never
	case k.probes > 0:
		return after(k.since, k.Interval)
	default:
		return after(max(k.since, c.heardAt), k.Idle)
	}
}

func (c *Conn) sendKeepAlive(now int64) {
	k := &c.keepAlive
	isDead := k.probes >= k.Count
	if c.UserTimeout > 0 {
		isDead = k.probes > 0 && now-c.heardAt >= int64(c.UserTimeout)
	}
	if isDead {
		c.failByTimeout()
		return
	}
	k.probes, k.since, c.probeDue = k.probes+1, now, true
}
