package tcpconn

import (
	"io"
	"syscall"
	"time"
)

// Receive processes a segment (RFC 9293, section 3.10.7.4). If read is not nil, it gets the next bytes of the stream in
// place of the buffer, as many as it takes. Receive returns false if the segment is not for this connection: that is
// closed, or the segment is a SYN that has ended its TIME-WAIT.
func (c *Conn) Receive(s *Segment, read io.Writer, now int64) bool {
	return c.receiveMessage(s, read, now) || c.receiveAny(s, read, now)
}

func (c *Conn) receiveAny(s *Segment, read io.Writer, now int64) bool {
	r := &c.rcv
	seq, ack := unwrap(s.Seq, r.next), unwrap(s.Ack, c.snd.acked)
	if c.state == TimeWait && s.Flags&(SYN|ACK|RST) == SYN && c.reopens(s, seq) {
		c.end(Closed)
	}
	if c.state >= Closed {
		return false
	}
	c.counters.SegmentsIn++
	c.shared.SegmentsIn++
	end := seq + int64(s.Len) + int64(s.Flags&FIN)
	switch {
	case s.Flags&RST != 0:
		c.receiveReset(seq, now)
	case s.Flags&SYN != 0:
		c.challenge(now) // RFC 5961, section 4.2
	case s.Flags&ACK == 0:
	case ack > c.snd.next || ack < max(c.snd.acked-c.snd.largestWindow, c.snd.first):
		c.challenge(now) // RFC 5961, section 5.2; CVE-2023-52881
	case seq < r.next && end <= r.next:
		c.receiveDuplicate(s, seq, end, ack, now)
	case c.isOutdated(s, now):
		if end > seq { // an empty one is most often an acknowledgement that another has overtaken
			c.challenge(now)
		}
	case seq > max(r.edge+1, r.next): // a FIN may be just beyond the window, and so may the segments after it
		c.challenge(now)
	case c.state == TimeWait:
	default:
		c.heardAt, c.keepAlive.probes = now, 0
		c.recordTimestamp(s, seq, now)
		if r.ecn.on && r.ecn.receive(s) {
			r.ack = max(r.ack, AckSoon)
		}
		c.receiveAck(s, seq, ack, now)
		if end > seq && c.state < Closed {
			c.receivePayload(s, seq, read, now)
		}
	}
	return true
}

// reopens reports whether a SYN ends TIME-WAIT. It does if its number or its timestamp is new (RFC 6191, section 2). So
// does the second SYN that seems old: that peer has restarted, and tries again. Linux waits for the peer's reset instead,
// but resets in TIME-WAIT are better ignored (RFC 1337).
func (c *Conn) reopens(s *Segment, seq int64) bool {
	r := &c.rcv
	again := r.gotSYN
	r.gotSYN = true
	return again || seq >= r.next || s.HasTimestamps && (!c.timestamps || int32(s.TSVal-r.timestamp) > 0)
}

// receiveReset accepts only a reset with the next sequence number (RFC 5961, section 3.2), or with one of two others, as on
// Linux. macOS resets with the number of its FIN. A peer whose segments were lost resets with the end of the highest SACK
// block, and a middlebox may then drop the challenge ACK.
func (c *Conn) receiveReset(seq, now int64) {
	c.shared.Resets++
	r := &c.rcv
	exact := seq == r.next || seq == r.fin && r.next > r.fin || c.sack && len(r.spans) > 0 && seq == r.spans[len(r.spans)-1].end
	switch {
	case c.state == TimeWait:
	case exact && c.state == CloseWait:
		c.fail(syscall.EPIPE) // as on Linux
	case exact:
		c.fail(syscall.ECONNRESET)
	case seq > r.next && seq < r.edge:
		c.challenge(now)
	}
}

// challengeInterval is the least time between answers to unacceptable segments. Without it two ends that disagree would
// answer each other endlessly. It counts for each connection: a limit for the host would leak which ones exist
// (CVE-2016-5696).
const challengeInterval = 500 * time.Millisecond

// challenge answers an unacceptable segment by an acknowledgement.
func (c *Conn) challenge(now int64) {
	if now >= c.challengeAt {
		c.challengeAt, c.rcv.ack = now+int64(challengeInterval), AckNow
	}
}

// receiveDuplicate answers a segment without anything new: a retransmission, a keep-alive or a window probe.
func (c *Conn) receiveDuplicate(s *Segment, seq, end, ack, now int64) {
	r := &c.rcv
	if seq < r.next-int64(max(c.ReadBuffer, c.MaxReadBuffer))-1 || end == seq && seq != r.next-1 {
		c.challenge(now)
		return
	}
	c.heardAt, c.keepAlive.probes = now, 0
	// The timestamp and the ACK count only in a duplicate of the last segment, as on Linux. Otherwise PAWS would drop the
	// segments that a needless retransmission has overtaken.
	if end >= r.acked && !c.isOutdated(s, now) {
		if c.recordTimestamp(s, seq, now); end > seq && c.state < TimeWait {
			c.receiveAck(s, seq, ack, now)
		}
	}
	r.ack, r.duplicate = AckNow, span{seq, end}
	if c.state == TimeWait && s.Flags&FIN != 0 {
		c.beginTimeWait(now)
	}
}

// timestampLife is how long the peer's timestamp is valid (RFC 7323, section 5.5).
const timestampLife = 24 * 24 * time.Hour

// isOutdated is PAWS (RFC 7323, section 5.3). A segment without a timestamp passes, as on Linux.
func (c *Conn) isOutdated(s *Segment, now int64) bool {
	r := &c.rcv
	return c.timestamps && s.HasTimestamps && int32(s.TSVal-r.timestamp) < 0 && r.timestamp != 0 && now-r.timestampAt < int64(timestampLife)
}

// recordTimestamp records the timestamp to echo (RFC 7323, section 4.3).
func (c *Conn) recordTimestamp(s *Segment, seq, now int64) {
	if r := &c.rcv; s.HasTimestamps && seq <= r.acked {
		r.timestamp, r.timestampAt = s.TSVal, now
	}
}
