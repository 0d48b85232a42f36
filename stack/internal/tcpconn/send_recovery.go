package tcpconn

import (
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/congestion"
)

// recovery finds lost segments, and records whether the sender is repairing some.
type recovery struct {
	state   recoveryState
	mayUndo bool  // the last recovery may still prove needless
	from    int64 // what was acknowledged when the last recovery began
	until   int64 // it ends when this position is acknowledged

	// RACK (RFC 8985, section 6).
	rackOrder     int64         // a record in flight with a lower order has been overtaken
	rackRTT       time.Duration // of the record that has done so
	reorderAt     int64         // when the oldest such record counts as lost, or Never
	reorderWindow time.Duration // that the path has shown to need
	windowUntil   int64         // a DSACK does not enlarge it again until this position is acknowledged
	windowLife    uint8         // recoveries after which it is reset
	reorders      bool          // the path has reordered segments

	// The tail loss probe (section 7).
	probeDue bool  // the next segment is the probe, which the congestion window does not hold back
	probed   bool  // nothing was delivered since the last probe
	probeEnd int64 // SND.NXT after a probe that was a retransmission, until its result is known; else 0

	// For an undo.
	resentAt    int64 // when the first retransmission was sent, or Never
	resentFrom  int64 // its position while it is not acknowledged, or Never
	resentBytes int   // that no DSACK has reported

	// Without SACK.
	duplicates     int // acknowledgements in a row
	duplicateBytes int // that they stand for
}

type recoveryState uint8

const (
	open recoveryState = iota
	recovering
	timedOut
)

// duplicateThreshold is by how many segments one has to be overtaken to count as lost (RFC 5681, section 3.2).
const duplicateThreshold = 3

// learn updates RACK from delivered records. The reordering window grows at once to the lateness of an overtaken one.
func (r *recovery) learn(d *delivered, answersNewest bool, p *congestion.Path) {
	if n := &d.newest; answersNewest && n.order >= r.rackOrder {
		r.rackOrder, r.rackRTT = n.orderEnd(), time.Duration(d.now-n.sentAt)
	}
	if d.overtaken && r.state != timedOut {
		late := time.Duration(d.slowest) - r.rackRTT
		r.widen(late+late/4, p)
	}
}

func (r *recovery) widen(window time.Duration, p *congestion.Path) {
	if r.reorders = true; window > r.reorderWindow {
		r.reorderWindow, r.windowLife = min(window, p.SRTT), 16
	}
}

// reorderWindow returns how much longer than the round trip an overtaken segment may take (RFC 8985, section 6.2).
func (s *sender) reorderWindow() time.Duration {
	r := &s.recovery
	if !r.reorders && (r.state != open || s.board.sacked >= duplicateThreshold) {
		return 0
	}
	return min(max(s.path.MinRTT/4, r.reorderWindow), s.path.SRTT)
}

// receiveDSACK processes the report that the peer has got a span twice.
func (s *sender) receiveDSACK(b span) {
	r := &s.recovery
	if r.probeEnd != 0 && b.end == r.probeEnd {
		r.probeEnd = 0 // nothing was lost
		return
	}
	if b.start < r.from || b.end > r.until || r.resentBytes <= 0 {
		return // the network has duplicated it
	}
	r.resentBytes -= int(b.end - b.start)
	if s.acked >= r.windowUntil {
		r.windowUntil = s.next
		r.widen(max(s.path.MinRTT/4, r.reorderWindow)+s.path.MinRTT/4, &s.path)
	}
}

// findLosses marks lost records, begins a recovery for them, and passes a to the congestion control.
func (c *Conn) findLosses(a *congestion.Ack) {
	s := &c.snd
	r, b := &s.recovery, &s.board
	r.reorderAt = Never
	switch {
	case b.inFlight == 0:
	case c.sack:
		a.Lost = s.markOvertaken(a.Now)
	case r.state == open && r.duplicates >= duplicateThreshold && s.acked > r.until, r.state == recovering && a.Advanced:
		if b.cut(s.path.MSS); b.at(b.base).isInFlight() && (r.state == open || !b.at(b.base).resent) {
			a.Lost = s.markLost(b.base) // RFC 6582, section 3.2
		}
	}
	if a.Lost > 0 {
		s.suspectBlackHole(a.Now)
	}
	s.countInFlight()
	if a.Lost > 0 && r.state == open {
		c.shared.Recoveries++
		s.beginRecovery(recovering, congestion.Loss, a.Now)
	}
	if a.Delivered > 0 || a.Lost > 0 {
		s.control.Acked(&s.path, *a)
	}
}

// markOvertaken marks the records that were sent long enough before one that has arrived, and returns their bytes.
func (s *sender) markOvertaken(now int64) (lost int) {
	r, b := &s.recovery, &s.board
	for number, ok := b.oldest(); ok && b.at(number).order < r.rackOrder; number, ok = b.oldest() {
		if at := b.at(number).sentAt + int64(r.rackRTT+s.reorderWindow()); at > now {
			r.reorderAt = at
			break
		}
		b.cut(s.path.MSS)
		lost += s.markLost(number)
	}
	return lost
}

func (s *sender) beginRecovery(state recoveryState, e congestion.Event, now int64) {
	r := &s.recovery
	if r.state == open {
		r.from, r.mayUndo, r.resentAt, r.resentFrom, r.resentBytes = s.acked, true, Never, Never, 0
		if r.windowLife > 0 {
			r.windowLife--
		} else {
			r.reorderWindow = 0
		}
	}
	s.ecn.beginRecovery(s)
	r.state, r.until, r.probeEnd = state, s.next, 0
	s.control.Changed(&s.path, e, now)
}

func (c *Conn) recordRetransmission(part span, now int64) {
	c.counters.Retransmits++
	c.shared.Retransmits++
	switch r := &c.snd.recovery; {
	case r.state != open:
		if r.resentAt == Never {
			r.resentAt, r.resentFrom = now, part.start
		}
		r.resentBytes += int(part.end - part.start)
	case r.probeDue:
		r.probeEnd = c.snd.next
	}
}

// endRecovery ends a recovery that is complete, and undoes one that was needless: the peer has got every retransmitted
// byte twice (RFC 3708), or it echoes a timestamp from before the first retransmission (RFC 3522).
func (c *Conn) endRecovery(seg *Segment, isDuplicate bool, now int64) {
	s := &c.snd
	r := &s.recovery
	if r.mayUndo {
		needless := r.resentBytes <= 0 && s.board.lost == 0
		if s.acked > r.resentFrom {
			r.resentFrom = Never
			needless = needless || c.timestamps && seg.HasTimestamps && seg.TSEcr != 0 && !c.echoes(seg, r.resentAt)
		}
		if needless {
			c.shared.Undone++
			r.reorders = r.reorders || r.state == recovering
			r.state, r.mayUndo = open, false
			s.board.unmarkLost()
			s.countInFlight()
			s.control.Changed(&s.path, congestion.Undone, now)
			s.ecn.undone(s, now)
		}
	}
	switch {
	case r.state != open && s.acked >= r.until:
	case r.probeEnd != 0 && s.acked > r.probeEnd: // the probe has repaired a loss (RFC 8985, section 7.4)
		s.beginRecovery(recovering, congestion.Loss, now)
		r.mayUndo = false
	default:
		if isDuplicate && seg.Blocks == 0 && s.acked == r.probeEnd {
			r.probeEnd = 0 // the peer has got the probe twice
		}
		return
	}
	r.state = open
	s.countInFlight()
	s.control.Changed(&s.path, congestion.Recovered, now)
}

// minProbeTimeout is the least wait beyond the round trip. Without it each pause of a near peer's scheduler would cause
// a probe.
const minProbeTimeout = 10 * time.Millisecond

// isFINAtRisk reports whether the FIN was sent on a path that has lost segments. It follows the last bytes at once, into a queue
// that may be full. Its probe does not wait for a delayed ACK, because a needless one costs only an empty segment.
func (s *sender) isFINAtRisk() bool { return s.next > s.fin && s.recovery.until >= s.first }

// probeAt returns when a tail loss probe is due, or Never (RFC 8985, section 7.2). A recovery may have probes too, as in
// QUIC: otherwise the loss of its last retransmission costs a timeout.
func (c *Conn) probeAt() int64 {
	s := &c.snd
	r := &s.recovery
	if !c.sack || r.probed || r.state == timedOut || r.reorderAt != Never || s.board.inFlight == 0 || s.path.SRTT == 0 ||
		s.board.isReneged() {
		return Never
	}
	wait := max(2*s.path.SRTT, s.path.SRTT+minProbeTimeout)
	if s.hasOneSegment() && r.state == open && !s.isFINAtRisk() {
		wait += ackDelay
	}
	return max(s.sentAt, s.timerFrom) + int64(wait)
}

// hasOneSegment reports whether a single segment is unacknowledged, whose ACK the peer may delay.
func (s *sender) hasOneSegment() bool {
	return len(s.board.records.items()) == 1 && s.board.inFlight <= s.path.MSS
}

// probe makes the next segment a tail loss probe: a lost one, a new one, or else the last one again.
func (c *Conn) probe(now int64) {
	s := &c.snd
	r, b := &s.recovery, &s.board
	c.shared.TailProbes++
	r.probeDue, r.probed, s.timerFrom = true, true, now
	if b.lost > 0 || c.sendable(s.path.MSS) > 0 {
		return
	}
	b.cut(s.path.MSS)
	last := b.limit() - 1
	for !b.at(last).isInFlight() {
		last--
	}
	r.probeDue = s.markLost(last) > 0 // the repair of an MTU probe must not count as that of a loss
	s.countInFlight()
}

// timeOut is called when the retransmission timer expires (RFC 6298, section 5). It is the timer for the probes of a
// closed window too (RFC 9293, section 3.8.6.1).
func (c *Conn) timeOut(now int64) {
	s := &c.snd
	r, b := &s.recovery, &s.board
	s.timerFrom, s.rtt.backoff = now, min(s.rtt.backoff, 254)+1
	c.probeDue = s.acked == s.next || s.retransmitEdge() <= s.acked
	c.counters.Timeouts++ // also for a window probe, as gVisor's TCP counts
	c.shared.Timeouts++
	if s.acked == s.next {
		return
	}
	if s.mtu.isProbing() { // RFC 4821, section 7.6.3
		s.mtu.probeFailed(now)
		s.abandonProbe()
	}
	b.cut(s.path.MSS)
	b.forgetSACKs()
	b.markAllLost(0)
	s.suspectBlackHole(now)
	s.path.InFlight, r.duplicates, r.duplicateBytes, r.reorderAt, r.probeDue = 0, 0, 0, Never, false
	s.beginRecovery(timedOut, congestion.Timeout, now)
}

// Quotes reports whether an ICMP error that quotes a sequence number is about a segment in flight. Others are old or
// forged (RFC 5927, section 4.1).
func (c *Conn) Quotes(seq uint32) bool {
	at := unwrap(seq, c.snd.acked)
	return c.state < TimeWait && at >= c.snd.acked && at <= c.snd.next
}

// Unreachable records an ICMP error. It does not end the connection (RFC 1122, section 4.2.3.9), but is returned in place
// of ETIMEDOUT if the peer stays silent.
func (c *Conn) Unreachable(err error) { c.softErr = err }
