package tcpconn

import (
	"io"
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/congestion"
)

// Header prediction (V. Jacobson, 1990). A service exchanges short messages, each of which acknowledges the one before.
// The functions here have the effect of the general ones for that case, with fewer instructions. For any other
// case they do nothing and return false. TestPredictionChangesNothing compares both.

// isCalm reports whether no loss is suspected or being repaired, no MTU probe is in flight, and only a DSACK could
// still undo the last recovery.
func (s *sender) isCalm() bool {
	r := &s.recovery
	return r.state == open && (!r.mayUndo || r.resentBytes > 0 && r.resentFrom == Never) &&
		!r.probeDue && r.probeEnd == 0 && r.duplicates == 0 && r.duplicateBytes == 0 && s.board.lost == 0 && !s.mtu.isProbing()
}

// receiveMessage is receiveAny for the next bytes of the stream, if they acknowledge all that was sent: at most one segment.
func (c *Conn) receiveMessage(seg *Segment, read io.Writer, now int64) bool {
	s, r := &c.snd, &c.rcv
	records, seq := s.board.records.all, r.next
	if c.state != Established || seg.Flags != ACK|PSH || seg.ECN == CE || s.ecn.reducing ||
		seg.Seq != uint32(seq) || seg.Ack != uint32(s.next) || seg.Blocks > 0 ||
		seg.Len == 0 || seg.Len >= longSegment || len(seg.Payload) != 1 || seq+int64(seg.Len) > r.edge || len(r.spans) > 0 ||
		r.delayed.at != Never || c.refuses || c.Pressure >= Exhausted || c.isOutdated(seg, now) || !s.isCalm() ||
		len(records) > 1 || len(records) == 1 && (records[0].resent || records[0].sacked > 0 || records[0].order < s.recovery.rackOrder) {
		return false
	}
	c.counters.SegmentsIn++
	c.shared.SegmentsIn++
	c.heardAt, c.keepAlive.probes, r.admitAt = now, 0, now+int64(admitInterval)
	c.recordTimestamp(seg, seq, now)
	s.updateWindow(seg, seq, s.next, now)
	if len(records) == 1 {
		sent := &records[0]
		a := congestion.Ack{Now: now, Delivered: int(sent.size), Advanced: true, RTT: time.Duration(max(now-sent.sentAt, 1))}
		s.board.records.all, s.board.inFlight, s.path.InFlight = records[:0], 0, 0
		s.board.base++
		s.acked, s.progressAt, s.timerFrom, c.softErr = s.next, now, now, nil
		s.recovery.rackOrder, s.recovery.rackRTT, s.recovery.reorderAt, s.recovery.probed = sent.orderEnd(), time.Duration(now-sent.sentAt), Never, false
		s.drop(s.next)
		s.rtt.add(&s.path, a.RTT, now)
		s.delivery.sample(&a, sent, s.path.MinRTT)
		s.control.Acked(&s.path, a)
		c.tuneWriteBuffer()
	}
	r.ack = max(r.ack, min(r.ack+1, AckSoon))
	r.storePiece(seg.Payload[0], seq, read)
	r.next += int64(seg.Len)
	return true
}

// nextMessage is nextAny for written bytes that fit one segment, while no others are in flight.
func (c *Conn) nextMessage(seg *Segment, now int64) bool {
	s, p := &c.snd, &c.snd.path
	n := s.end - s.next
	if c.state != Established || c.probeDue || c.rcv.ack == AckNow || s.next != s.acked || n <= 0 || n > int64(p.MSS) || s.end > s.edge ||
		len(s.chunks) != 1 || !s.isCalm() {
		return false
	}
	s.control.Resumed(p, time.Duration(now-s.sentAt), now)
	s.pacer.resume(p)
	s.pacer.free, s.pacer.waits = s.pacer.free-int(n), false
	s.spacing = false
	s.delivery.begin(now)
	s.stamp(s.board.add(span{s.next, s.end}), now)
	p.Sent, p.InFlight, p.Peak = p.Sent+n, int(n), int(n)
	s.next, s.peakUntil, s.sentAt, s.timerFrom = s.end, s.end, now, now
	if n < int64(p.MSS) {
		s.short = s.end
	}
	c.begin(seg, s.acked, ACK|PSH, now)
	seg.Len, seg.chunks = int(n), s.chunks
	seg.Payload = append(seg.Payload, s.chunks[0].from(s.acked)[:n])
	s.ecn.mark(seg)
	return true
}
