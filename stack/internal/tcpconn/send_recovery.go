package tcpconn

import (
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/congestion"
)

// recovery holds the state of loss detection and loss recovery.
type recovery struct {
	from  int64 // SND.UNA when the last recovery began
	until int64 // the recovery ends when this position is acknowledged (RecoveryPoint)

	// RACK (RFC 8985, section 6). The RACK segment is the most recently sent segment that was
	// delivered.
	rackOrder     int64         // records with a lower order were sent before the RACK segment
	rackRTT       time.Duration // RTT of the RACK segment (RACK.rtt)
	reorderAt     int64         // when the reordering timer expires, or Never
	reorderWindow time.Duration // reordering window that the path has proved to need
	windowUntil   int64         // DSACKs do not enlarge reorderWindow until SND.UNA gets here
	windowLife    uint8         // recoveries left until reorderWindow is reset
	reorders      bool          // the path has reordered segments (RACK.reordering_seen)

	state   recoveryState
	mayUndo bool // the last recovery may still prove spurious

	// The tail loss probe (RFC 8985, section 7).
	probeDue bool  // the next segment is a probe, which may exceed the congestion window
	probed   bool  // nothing was delivered since the last probe
	probeEnd int64 // SND.NXT after a retransmitted probe whose outcome is unknown, or 0

	// The detection of spurious recoveries.
	resentAt    int64 // when the first retransmission was sent, or Never
	resentFrom  int64 // position of that retransmission until it is acknowledged, or Never
	resentBytes int   // retransmitted bytes that no DSACK has reported

	// NewReno, for a peer without SACK.
	duplicates     int // number of consecutive duplicate ACKs
	duplicateBytes int // bytes that the duplicate ACKs are assumed to have delivered
}

type recoveryState uint8

const (
	open       recoveryState = iota // no recovery is in progress
	recovering                      // in a fast recovery
	timedOut                        // in the recovery after a retransmission timeout
)

// duplicateThreshold is how many later segments must arrive before a segment counts as lost
// (DupThresh; RFC 5681, section 3.2).
const duplicateThreshold = 3

// updateRACK updates RACK's state from the records that an ACK has delivered. acksNewest reports
// whether the ACK is for the last transmission of d.newest. If a record was reordered, the
// reordering window immediately grows to cover its delay.
func (r *recovery) updateRACK(d *delivered, acksNewest bool, p *congestion.Path) {
	if n := &d.newest; acksNewest && n.order >= r.rackOrder {
		r.rackOrder = n.orderEnd()
		r.rackRTT = time.Duration(d.now - n.sentAt)
	}
	if d.reordered && r.state != timedOut {
		late := time.Duration(d.slowest) - r.rackRTT
		r.widenReorderWindow(late+late/4, p)
	}
}

// widenReorderWindow records that the path reorders segments, and raises the reordering window to
// the given value, but at most to the SRTT.
func (r *recovery) widenReorderWindow(window time.Duration, p *congestion.Path) {
	r.reorders = true
	if window > r.reorderWindow {
		r.reorderWindow = min(window, p.SRTT)
		r.windowLife = 16
	}
}

// reorderWindow returns how much longer than the RTT a reordered segment may take before it counts
// as lost (RFC 8985, section 6.2).
func (s *sender) reorderWindow() time.Duration {
	r := &s.recovery
	if !r.reorders && (r.state != open || s.board.sacked >= duplicateThreshold) {
		return 0
	}
	return min(max(s.path.MinRTT/4, r.reorderWindow), s.path.SRTT)
}

// receiveDSACK processes a DSACK, which reports that the peer has received the span b twice.
func (s *sender) receiveDSACK(b span) {
	r := &s.recovery
	if r.probeEnd != 0 && b.end == r.probeEnd {
		r.probeEnd = 0 // nothing was lost
		return
	}
	if b.start < r.from || b.end > r.until || r.resentBytes <= 0 {
		return // the network has duplicated the segment
	}
	r.resentBytes -= int(b.end - b.start)
	if s.una >= r.windowUntil {
		r.windowUntil = s.nxt
		r.widenReorderWindow(max(s.path.MinRTT/4, r.reorderWindow)+s.path.MinRTT/4, &s.path)
	}
}

// findLosses marks lost records, and begins a recovery if there are any. It then reports the ACK a
// to the congestion control.
func (c *Conn) findLosses(a *congestion.Ack) {
	s := &c.snd
	r, b := &s.recovery, &s.board
	r.reorderAt = Never
	switch {
	case b.inFlight == 0:
	case c.sack:
		a.Lost = s.markLostByRACK(a.Now)
	case r.state == open && r.duplicates >= duplicateThreshold && s.una > r.until,
		r.state == recovering && a.Advanced:
		// NewReno retransmits the first unacknowledged segment after three duplicate ACKs, and
		// after each partial ACK (RFC 6582, section 3.2).
		b.splitGSO(s.path.MSS)
		first := b.at(b.base)
		if first.isInFlight() && (r.state == open || !first.resent) {
			a.Lost = s.markLost(b.base)
		}
	}
	if a.Lost > 0 {
		c.suspectBlackHole(a.Now)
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

// markLostByRACK marks the records that were sent before the RACK segment and whose reordering
// window has passed. It returns the lost bytes, and sets the reordering timer for the next record.
func (s *sender) markLostByRACK(now int64) (lost int) {
	r, b := &s.recovery, &s.board
	for {
		number, ok := b.oldest()
		if !ok || b.at(number).order >= r.rackOrder {
			break
		}
		if at := b.at(number).sentAt + int64(r.rackRTT+s.reorderWindow()); at > now {
			r.reorderAt = at
			break
		}
		b.splitGSO(s.path.MSS)
		lost += s.markLost(number)
	}
	return lost
}

// beginRecovery enters the given recovery state, and reports the event e to the congestion control.
func (s *sender) beginRecovery(state recoveryState, e congestion.Event, now int64) {
	r := &s.recovery
	if r.state == open {
		r.from = s.una
		r.mayUndo = true
		r.resentAt = Never
		r.resentFrom = Never
		r.resentBytes = 0
		if r.windowLife > 0 {
			r.windowLife--
		} else {
			r.reorderWindow = 0
		}
	}
	s.ecn.beginRecovery(s)
	r.state = state
	r.until = s.nxt
	r.probeEnd = 0
	s.control.Changed(&s.path, e, now)
}

// recordRetransmission counts a retransmission, and saves what is needed to find out later whether
// it was spurious.
func (c *Conn) recordRetransmission(part span, now int64) {
	c.counters.Retransmits++
	c.shared.Retransmits++
	switch r := &c.snd.recovery; {
	case r.state != open:
		if r.resentAt == Never {
			r.resentAt = now
			r.resentFrom = part.start
		}
		r.resentBytes += int(part.end - part.start)
	case r.probeDue:
		r.probeEnd = c.snd.nxt
	}
}

// endRecovery ends a recovery that is complete, and undoes a recovery that was spurious. A recovery
// was spurious if the peer has received every retransmitted byte twice (RFC 3708), or if the peer
// echoes a timestamp from before the first retransmission (RFC 3522).
func (c *Conn) endRecovery(seg *Segment, isDuplicate bool, now int64) {
	s := &c.snd
	r := &s.recovery
	if r.mayUndo {
		spurious := r.resentBytes <= 0 && s.board.lost == 0
		if s.una > r.resentFrom {
			r.resentFrom = Never
			if c.hasEcho(seg) && !c.echoes(seg, r.resentAt) {
				spurious = true
			}
		}
		if spurious {
			c.shared.Undone++
			r.reorders = r.reorders || r.state == recovering
			r.state = open
			r.mayUndo = false
			s.board.unmarkLost()
			s.countInFlight()
			s.control.Changed(&s.path, congestion.Undone, now)
			s.ecn.undone(s, now)
		}
	}
	switch {
	case r.state != open && s.una >= r.until:
	// The recovery is complete.
	case r.probeEnd != 0 && s.una > r.probeEnd:
		// A tail loss probe has repaired a loss, so the window must be reduced (RFC 8985,
		// section 7.4).
		s.beginRecovery(recovering, congestion.Loss, now)
		r.mayUndo = false
	default:
		if isDuplicate && seg.Blocks == 0 && s.una == r.probeEnd {
			r.probeEnd = 0 // the peer has received the probe's data twice
		}
		return
	}
	r.state = open
	s.control.Changed(&s.path, congestion.Recovered, now)
}

// minProbeTimeout is the minimum time by which the probe timeout exceeds the RTT. Without it, every
// scheduling delay of a nearby peer would cause a probe.
const minProbeTimeout = 10 * time.Millisecond

// isFINAtRisk reports whether the FIN was sent on a path that has lost segments before. The FIN
// closely follows the last data, into a queue that may be full. Its tail loss probe does not allow
// for a delayed ACK, because a spurious probe costs only an empty segment.
func (s *sender) isFINAtRisk() bool { return s.nxt > s.fin && s.recovery.until >= s.first }

// probeAt returns when a tail loss probe is due, or Never (RFC 8985, section 7.2). Probes are also
// sent during a recovery, as in QUIC. Otherwise the loss of the last retransmission would cost a
// timeout.
func (c *Conn) probeAt() int64 {
	s := &c.snd
	r := &s.recovery
	if !c.sack || r.probed || r.state == timedOut || r.reorderAt != Never ||
		s.board.inFlight == 0 || s.path.SRTT == 0 || s.board.isReneged() {
		return Never
	}
	wait := max(2*s.path.SRTT, s.path.SRTT+minProbeTimeout)
	if s.hasOneSegment() && r.state == open && !s.isFINAtRisk() {
		wait += ackDelay
	}
	return max(s.sentAt, s.timerFrom) + int64(wait)
}

// hasOneSegment reports whether exactly one segment is unacknowledged. The peer may delay the ACK
// for a single segment.
func (s *sender) hasOneSegment() bool {
	return s.board.records.Len() == 1 && s.board.inFlight <= s.path.MSS
}

// probe schedules a tail loss probe. The probe is a lost segment or new data if there is any, and
// otherwise a retransmission of the last segment in flight.
func (c *Conn) probe(now int64) {
	s := &c.snd
	r, b := &s.recovery, &s.board
	c.shared.TailProbes++
	r.probeDue = true
	r.probed = true
	s.timerFrom = now
	if b.lost > 0 || c.sendable(s.path.MSS) > 0 {
		return
	}
	b.splitGSO(s.path.MSS)
	last := b.limit() - 1
	for !b.at(last).isInFlight() {
		last--
	}
	// If the last segment is an MTU probe, its retransmission is not a tail loss probe, because it
	// must not count as the repair of a congestion loss.
	r.probeDue = s.markLost(last) > 0
	s.countInFlight()
}

// timeOut handles the expiry of the retransmission timer (RFC 6298, section 5). The same timer
// schedules zero-window probes (RFC 9293, section 3.8.6.1).
func (c *Conn) timeOut(now int64) {
	s := &c.snd
	r, b := &s.recovery, &s.board
	s.timerFrom = now
	s.rtt.backoff = min(s.rtt.backoff, 254) + 1
	c.probeDue = s.una == s.nxt || s.retransmitLimit() <= s.una
	c.counters.Timeouts++ // includes zero-window probes, as in gVisor's TCP
	c.shared.Timeouts++
	if s.una == s.nxt {
		return
	}
	if s.mtu.isProbing() { // RFC 4821, section 7.6.3
		s.mtu.probeFailed(now)
		s.abandonProbe()
	}
	b.splitGSO(s.path.MSS)
	b.forgetSACKs()
	b.markAllLost(0)
	c.suspectBlackHole(now)
	s.path.InFlight = 0
	r.duplicates = 0
	r.duplicateBytes = 0
	r.reorderAt = Never
	r.probeDue = false
	s.beginRecovery(timedOut, congestion.Timeout, now)
}

// Quotes reports whether seq, the sequence number that an ICMP error quotes, belongs to a segment
// in flight, or is SND.NXT, as on Linux. Any other ICMP error is stale or forged (RFC 5927,
// section 4.1).
func (c *Conn) Quotes(seq uint32) bool {
	at := unwrap(seq, c.snd.una)
	return c.state < TimeWait && at >= c.snd.una && at <= c.snd.nxt
}

// Unreachable records an ICMP error as a soft error, which does not abort the connection (RFC 1122,
// section 4.2.3.9). If the connection later times out, it fails with err instead of ETIMEDOUT.
func (c *Conn) Unreachable(err error) { c.softErr = err }
