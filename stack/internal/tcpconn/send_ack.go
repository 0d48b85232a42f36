package tcpconn

import (
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/congestion"
)

// delivered collects the records that one acknowledgement reports for the first time.
type delivered struct {
	now       int64
	rackOrder int64 // recovery.rackOrder before this acknowledgement

	bytes     int
	newest    record // the one that was sent last; its size is 0 if there is none
	resent    bool   // one of them was retransmitted
	overtaken bool   // one arrived after another that was sent later
	slowest   int64  // the longest round trip of those
}

// add adds the first n bytes of a record.
func (d *delivered) add(r *record, n int32) {
	d.bytes += int(n)
	d.resent = d.resent || r.resent
	if !r.resent && r.order < d.rackOrder {
		d.overtaken, d.slowest = true, max(d.slowest, d.now-r.sentAt)
	}
	if r.order >= d.newest.order {
		d.newest = *r
		d.newest.size = n
	}
}

// receiveAck processes the acknowledgement, the SACK blocks and the window of an acceptable segment.
func (c *Conn) receiveAck(seg *Segment, seq, ack, now int64) {
	s := &c.snd
	sameWindow := s.updateWindow(seg, seq, ack, now)
	isDuplicate := ack == s.acked && sameWindow && seg.Len == 0 && seg.Flags&FIN == 0 &&
		(s.next > s.acked || s.recovery.probeEnd != 0) // a needless probe is answered when all is acknowledged
	if ack <= s.acked && seg.Blocks == 0 && !isDuplicate {
		return
	}
	a := congestion.Ack{Now: now, Advanced: ack > s.acked}
	d := delivered{now: now, rackOrder: s.recovery.rackOrder}
	if a.Advanced {
		s.board.ack(ack, &d)
		s.acked, s.progressAt, c.softErr = ack, now, nil
		s.timerFrom = now // RFC 6298, section 5.3; a SACK does not restart the timer
		s.drop(min(ack, s.end))
		s.confirmProbe()
	}
	fillsGap := d.resent
	if c.sack && seg.Blocks > 0 {
		c.receiveBlocks(seg, ack, &d)
	}
	if a.Delivered = d.bytes; !c.sack {
		a.Delivered = s.countDuplicates(isDuplicate, d.bytes)
	}
	if d.bytes > 0 {
		s.recovery.probed = false
	}
	probably, surely := c.answers(seg, &d.newest, now)
	if surely && (c.sack || !fillsGap || d.newest.resent) { // without SACK, the bytes behind a gap are acknowledged late
		a.RTT = time.Duration(max(now-d.newest.sentAt, 1))
		s.rtt.add(&s.path, a.RTT, now)
	} else if a.Advanced && s.recovery.state == timedOut {
		s.rtt.progress(s.acked >= s.recovery.until)
	}
	if a.Delivered > 0 {
		s.delivery.sample(&a, &d.newest, s.path.MinRTT)
	}
	s.recovery.learn(&d, probably, &s.path)
	if c.endRecovery(seg, isDuplicate, now); s.ecn.ect != NotECT {
		s.ecn.acked(s, seg.Flags, ack, now)
	}
	c.findLosses(&a)
	c.tuneWriteBuffer()
	if s.acked > s.fin {
		c.finAcked(now)
	}
}

// tuneWriteBuffer enlarges the buffer to three windows, because a recovery keeps more than two.
func (c *Conn) tuneWriteBuffer() {
	if wanted := 3 * int64(c.snd.path.Window); wanted > int64(c.WriteBuffer) {
		c.WriteBuffer = grown(c.WriteBuffer, wanted, c.MaxWriteBuffer, c.snd.path.MinRTT)
	}
}

// answers reports whether a segment answers the last transmission of a record that it delivers. Probably is enough
// for RACK (RFC 8985, section 6.2). A sample of the round trip needs surely (Karn's algorithm).
func (c *Conn) answers(seg *Segment, r *record, now int64) (probably, surely bool) {
	s := &c.snd
	if r.size == 0 || !r.resent {
		return r.size > 0, r.size > 0
	}
	inTime := now-r.sentAt+1 >= int64(s.path.MinRTT)
	if !c.timestamps || !seg.HasTimestamps || r.start >= s.acked { // a segment behind a gap is not echoed
		return inTime, false
	}
	// Two transmissions may have the same timestamp, but not with a timeout between them.
	surely = c.echoes(seg, r.sentAt) && (inTime || s.rtt.backoff > 0)
	return surely, surely
}

// echoes reports whether a segment echoes the timestamp of a time, or a later one.
func (c *Conn) echoes(seg *Segment, at int64) bool {
	return c.timestamps && seg.HasTimestamps && int32(seg.TSEcr-c.timestamp(at)) >= 0
}

// updateWindow takes the window of a segment unless a later one has arrived (RFC 9293, section 3.10.7.4). It reports
// whether the edge stays where it was.
func (s *sender) updateWindow(seg *Segment, seq, ack, now int64) (same bool) {
	window := int64(seg.Window) << s.scale
	if ack < s.acked || ack == s.acked && seq < s.edgeSeq {
		return false
	}
	if s.edge <= s.acked && window > 0 { // the probes of a closed window end
		s.rtt.backoff, s.timerFrom, s.progressAt = 0, now, now
	}
	same = s.edge == ack+window
	s.edge, s.edgeSeq, s.largestWindow = ack+window, seq, max(s.largestWindow, window)
	return same
}

// receiveBlocks processes the SACK blocks of a segment. It ignores those that no receiver can have sent.
func (c *Conn) receiveBlocks(seg *Segment, ack int64, d *delivered) {
	s := &c.snd
	spanOf := func(b Block) span { return span{unwrap(b.Start, s.acked), unwrap(b.End, s.acked)} }
	for i, block := range seg.SACK[:seg.Blocks] {
		switch b := spanOf(block); {
		case b.start >= b.end || b.end > s.next || b.start < s.acked-s.largestWindow:
		case i == 0 && (b.end <= ack || seg.Blocks > 1 && spanOf(seg.SACK[1]).contains(b)): // RFC 2883, section 5
			s.receiveDSACK(b)
		case b.end > s.acked:
			s.board.cut(s.path.MSS)
			s.board.sack(b, d)
		}
	}
}

func (s span) contains(o span) bool { return s.start <= o.start && o.end <= s.end }

// countDuplicates estimates what has arrived at a peer without SACK: a segment for each duplicate acknowledgement. It
// returns how many bytes this one delivers (RFC 6937, section 3). acked is how many it acknowledges for the first time.
func (s *sender) countDuplicates(isDuplicate bool, acked int) int {
	r, mss := &s.recovery, s.path.MSS
	before := r.duplicateBytes
	switch {
	case isDuplicate && r.state != timedOut:
		r.duplicates++
		r.duplicateBytes += mss
	case acked > 0 && s.acked < r.until:
		r.duplicates, r.duplicateBytes = 0, max(before-max(acked-mss, 0), 0) // one segment has filled the gap
	case acked > 0:
		r.duplicates, r.duplicateBytes = 0, 0
	}
	r.duplicateBytes = min(r.duplicateBytes, s.board.inFlight)
	return max(acked+r.duplicateBytes-before, 0)
}
