package tcpconn

import (
	"cmp"
	"io"
	"math"
	"syscall"
	"time"
)

// receiver is the receiving half of a connection. Its queue starts with the first byte that is not read.
type receiver struct {
	queue
	next  int64 // RCV.NXT
	acked int64 // next, as it was last sent
	edge  int64 // the right edge of the largest window that was advertised
	most  int64 // the largest window that the header can have: 16 bits, scaled
	fin   int64 // the position of the peer's FIN, or Never
	gaps

	ecn         ecnReceiver
	delayed     delayedAck
	ack         AckNeed
	scale       uint8
	gotSYN      bool   // see reopens
	timestamp   uint32 // TS.Recent
	timestampAt int64
	admitAt     int64 // see acceptUpTo

	first int64 // the position of the stream's first byte

	// For the size of the buffer.
	rtt       time.Duration
	tunedAt   int64
	tunedFrom int64 // the start of the queue then
}

// assumedRTT stands in for the RTT of a handshake that gave no sample. It is long, so the buffer may grow as a long path needs.
// The first timestamp corrects it.
const assumedRTT = 200 * time.Millisecond

func (r *receiver) init(h Handshake, spares *spares, now int64) {
	at := int64(h.ReceiveNext)
	*r = receiver{
		first: at, next: at, acked: at, edge: at + int64(h.ReceiveWindow), fin: Never, delayed: delayedAck{at: Never, quick: quickAcks},
		scale: h.ReceiveScale, most: math.MaxUint16 << h.ReceiveScale, ecn: ecnReceiver{on: h.ECN || h.EchoesCE},
		timestamp: h.PeerTimestamp, timestampAt: now, rtt: cmp.Or(h.RTT, assumedRTT), tunedAt: now, tunedFrom: at,
	}
	r.queue.init(at, spares)
}

// A segment with longSegment bytes or more usually belongs to a longer transfer. Its sender waits for the
// acknowledgement, and not for an answer.
const longSegment = 1000

// receivePayload takes the payload and the FIN of an acceptable segment.
func (c *Conn) receivePayload(s *Segment, seq int64, read io.Writer, now int64) {
	r := &c.rcv
	end := seq + int64(s.Len)
	if r.next > r.fin {
		c.challenge(now)
		return
	}
	if c.refuses && s.Len > 0 && end > r.next {
		c.Abort(syscall.ECONNABORTED)
		return
	}
	from, to := max(seq, r.next), min(end, c.acceptUpTo(seq, end, now), r.fin)
	got := span{from, to}
	if s.Flags&FIN != 0 && to == end && end >= r.end { // a FIN before bytes that have arrived is not the peer's
		got.end++
	}
	if to < end {
		c.counters.Dropped++
		c.shared.Dropped++
	}
	switch {
	case from > r.next || seq < r.next || to < end || len(r.spans) > 0:
		r.ack, r.delayed.quick = AckNow, quickAcks // RFC 5681, section 4.2
	case r.ack != NoAck || r.delayed.at != Never:
		r.ack = max(r.ack, AckSoon)
	case r.expectsAnother(s, c.snd.path.MSS) && r.delayed.begin(now):
	case s.Len < longSegment:
		r.ack = AckLater
	default:
		r.ack = AckSoon
	}
	if seq < r.next {
		r.duplicate = span{seq, r.next}
	}
	if got.end <= from || from > r.next && !r.addSpan(got, c.spanLimit()) {
		return
	}
	if len(r.spans) > 0 {
		read = nil // a read sized for this segment would have no room for the bytes behind the gap
	}
	r.store(s, seq, span{from, to}, read)
	if got.end > to {
		r.fin = to
	}
	if from > r.next {
		return
	}
	if r.next = r.joinSpans(got.end); r.next > r.fin {
		c.finReceived(now)
	}
	if s.Len >= longSegment {
		c.measureByEcho(s, now)
		c.tuneReadBuffer(now)
	}
}

// admitInterval is how often a full buffer takes one byte more although memory is exhausted. The peer has a window
// for it, and gives up if nothing is acknowledged for long (RFC 9293, section 3.8.3).
const admitInterval = time.Minute

// acceptUpTo returns the position before which the bytes of a segment are accepted.
func (c *Conn) acceptUpTo(seq, end, now int64) int64 {
	r := &c.rcv
	if c.Pressure < Exhausted {
		r.admitAt = now + int64(admitInterval)
		return r.edge
	}
	limit := max(r.start+int64(c.smallBuffer()), r.end) // a gap takes its memory already
	if limit == r.next && seq <= limit && limit < min(end, r.edge) && now >= r.admitAt {
		r.reserveByte()
		r.admitAt, limit = now+int64(admitInterval), limit+1
	}
	return min(r.edge, limit)
}

// smallBuffer returns the size of each buffer under pressure, in bytes. It holds two segments, so that the window holds one
// after it is rounded down.
func (c *Conn) smallBuffer() int {
	if c.Pressure < Critical {
		return smallBuffer
	}
	return min(max(leastBuffer, 2*c.snd.path.MSS), smallBuffer)
}

func (c *Conn) spanLimit() int {
	if c.Pressure >= Exhausted {
		return fewSpans
	}
	return maxSpans
}

// store copies a part of a segment's payload, which begins at a position.
func (r *receiver) store(s *Segment, at int64, part span, read io.Writer) {
	for _, b := range s.Payload {
		if from, to := max(at, part.start), min(at+int64(len(b)), part.end); from < to {
			r.storePiece(b[from-at:to-at], from, read)
		}
		at += int64(len(b))
	}
}

func (r *receiver) storePiece(b []byte, at int64, read io.Writer) {
	n := 0
	if read != nil && at == r.start {
		n, _ = read.Write(b)
		r.drop(at + int64(n))
	}
	if n < len(b) {
		r.writeAt(b[n:], at+int64(n))
	}
}

// Unread returns how many bytes can be read.
func (c *Conn) Unread() int { return int(max(min(c.rcv.next, c.rcv.end)-c.rcv.start, 0)) }

// IsReadable reports whether Read would return bytes or an error.
func (c *Conn) IsReadable() bool {
	return c.rcv.next > c.rcv.start || c.rcv.next > c.rcv.fin || c.state >= Closed
}

// Read moves received bytes to p. If there are none, the error is io.EOF after the peer's
// FIN, that of a failed connection, and nil if more may come.
func (c *Conn) Read(p []byte, now int64) (n int, err error) {
	r := &c.rcv
	switch unread := c.Unread(); {
	case unread > 0:
		n = min(len(p), unread)
	case r.next > r.fin:
		return 0, io.EOF
	case c.state >= Closed:
		return 0, c.takeError(io.EOF)
	default:
		return 0, nil
	}
	r.read(p[:n])
	c.tuneReadBuffer(now)
	c.UpdateWindow()
	return n, nil
}

// measureByEcho estimates the round trip by the timestamp that the peer echoes: an end that only receives has no other
// samples. A pause of the peer makes one too long, so the estimate rises slowly.
func (c *Conn) measureByEcho(s *Segment, now int64) {
	if !c.timestamps || !s.HasTimestamps {
		return
	}
	if r, sample := &c.rcv, time.Duration(int32(c.timestamp(now)-s.TSEcr))*time.Millisecond; sample >= 0 {
		r.rtt = min(sample, r.rtt+max(r.rtt, time.Millisecond)/1024)
	}
}

// tuneReadBuffer enlarges the buffer to four times what the program reads in a round trip. A sender in slow start
// doubles that, and a loss keeps the bytes of another round trip in the buffer.
func (c *Conn) tuneReadBuffer(now int64) {
	r := &c.rcv
	rtt := int64(max(r.rtt, time.Millisecond))
	if elapsed := now - r.tunedAt; elapsed >= rtt {
		c.ReadBuffer = grown(c.ReadBuffer, 4*(r.start-r.tunedFrom)/(elapsed/rtt), c.MaxReadBuffer, r.rtt)
		r.tunedAt, r.tunedFrom = now, r.start
	}
}
