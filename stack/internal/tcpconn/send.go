package tcpconn

import (
	"math"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/congestion"
)

// sender is the sending half of a connection. Its queue has the bytes that are written and not acknowledged.
type sender struct {
	queue
	first int64 // the position of the stream's first byte
	acked int64 // SND.UNA
	next  int64 // SND.NXT
	fin   int64 // the position of the FIN, or Never
	short int64 // the end of the last new segment that was not full

	edge          int64 // of the peer's window
	edgeSeq       int64 // SND.WL1
	largestWindow int64
	scale         uint8
	spacing       bool // new bytes wait for spacedAt

	board    scoreboard
	recovery recovery
	ecn      ecnSender
	rtt      rttEstimate
	delivery deliveryRate
	pacer    pacer
	mtu      mtuSearch

	path        congestion.Path
	control     congestion.Controller
	controlName string
	peakUntil   int64 // path.Peak is valid until this position is acknowledged

	sentAt     int64 // when the last bytes were sent
	timerFrom  int64 // when the retransmission timer was started
	progressAt int64 // since when written bytes wait for an acknowledgement
}

// init prepares a sender that is zero.
func (s *sender) init(h Handshake, spares *spares) {
	at, window := int64(h.SendNext), int64(h.SendWindow)
	s.first, s.acked, s.next, s.fin, s.short = at, at, at, Never, at
	s.edge, s.edgeSeq, s.largestWindow, s.scale = at+window, int64(h.ReceiveNext)-1, window, h.SendScale
	s.recovery.until, s.recovery.reorderAt = at-1, Never
	if h.ECN {
		s.ecn = ecnSender{ect: ECT0, until: at - 1}
	}
	s.path.MSS = s.mtu.init(h)
	s.queue.init(at, spares)
	s.board.clear()
	s.rtt.init(&s.path, h.RTT)
}

// discard drops all that was to be sent.
func (s *sender) discard() {
	s.drop(s.end)
	s.path.InFlight, s.mtu.probe = 0, span{}
	s.freeMemory()
}

// freeMemory drops the memory of an empty queue, and the records.
func (s *sender) freeMemory() {
	s.chunks = s.one[:0]
	s.board.clear()
}

// isWaiting reports whether bytes or the FIN are not acknowledged.
func (s *sender) isWaiting() bool { return s.acked < s.end || s.acked == s.fin }

// beginWaiting is called before bytes or the FIN are added.
func (s *sender) beginWaiting(now int64) {
	if !s.isWaiting() {
		s.progressAt, s.timerFrom = now, now
	}
}

// unsent returns how many written bytes were never sent.
func (s *sender) unsent() int { return int(max(s.end-s.next, 0)) }

// acceptableSeq returns the number for a segment without payload: it has to be within a window that has shrunk.
func (s *sender) acceptableSeq() int64 {
	if s.next > s.retransmitEdge() {
		return s.edge
	}
	return s.next
}

const (
	// nearUnsent is how many bytes may be queued for a near peer. More would leave the CPU's cache before they are copied again.
	nearUnsent = 256 << 10
	// Other peers get the bytes of two round trips, or of unsentTime if that is longer, so that a late writer does not leave
	// the path idle. They get at least minUnsent bytes, so that a usual message is written at once.
	unsentTime = 100 * time.Millisecond
	minUnsent  = 64 << 10
	// outageTimeouts is after how many timeouts in a row the path counts as down. Fewer are common on a full link.
	outageTimeouts = 3
)

// unsentLimit returns how many written bytes may be unsent, like Linux's TCP_NOTSENT_LOWAT. A message waits behind all of them.
// The default limit holds only while the stream moves. Otherwise two programs that both write before they read would deadlock,
// although their bytes fit the buffers.
func (s *sender) unsentLimit(o *Options) int {
	p := &s.path
	switch {
	case o.UnsentLimit > 0:
		return max(o.UnsentLimit, 2*p.MSS)
	case o.MaxWriteBuffer == 0 || s.rtt.backoff >= outageTimeouts || s.edge-s.acked < int64(p.MSS):
		return math.MaxInt
	case p.SRTT <= nearRTT:
		return nearUnsent
	}
	window := int64(p.Window)
	return int(min(max(minUnsent, 2*window, window*int64(unsentTime)/int64(p.SRTT)), math.MaxInt32))
}

// WriteRoom returns how many bytes Write accepts.
func (c *Conn) WriteRoom() int {
	s, size := &c.snd, c.WriteBuffer
	if c.Pressure >= Exhausted {
		size = min(size, c.smallBuffer()-len(s.board.records.items())*recordSize) // those of tiny writes outweigh their bytes
	}
	return max(min(size-s.size(), s.unsentLimit(&c.Options)-s.unsent()), 0)
}

// IsWritable reports whether Write would fail, or has so much room that a waiting writer should continue.
func (c *Conn) IsWritable() bool {
	s, room := &c.snd, c.WriteRoom()
	return c.state > CloseWait || room > 0 && (room >= s.size() || room >= min(s.unsentLimit(&c.Options), nearUnsent)/2)
}

// Write copies as much of p into the buffer as there is room for. It fails after CloseWrite, and if the connection
// has failed.
func (c *Conn) Write(p []byte, now int64) (int, error) {
	if c.state > CloseWait {
		return 0, c.takeError(syscall.EPIPE)
	}
	n := min(len(p), c.WriteRoom())
	c.Append(p[:n], now)
	return n, nil
}

// Append is Write for a caller that has checked the state, and that WriteRoom allows all of p.
func (c *Conn) Append(p []byte, now int64) {
	s := &c.snd
	if len(p) == 0 {
		return
	}
	if s.unsent() < s.path.MSS && s.path.InFlight < s.path.Window && s.board.lost == 0 {
		s.delivery.markAppLimited(s.path.InFlight)
	}
	s.beginWaiting(now)
	s.writeAt(p, s.end)
}

// Unacked returns how many bytes are in the send buffer.
func (c *Conn) Unacked() int { return c.snd.size() }

// Acked returns how many bytes the peer has acknowledged since the handshake.
func (c *Conn) Acked() int64 { return min(c.snd.acked, c.snd.end) - c.snd.first }

// MSS returns the payload of a full segment, in bytes. A longer segment from Next has to be cut into such segments,
// unless it is an MTU probe.
func (c *Conn) MSS() int { return c.snd.path.MSS }

// MaySend is a cheap check before Next: if it returns false, the call has no effect.
func (c *Conn) MaySend() bool {
	return c.snd.hasPayload() || c.snd.pacer.behind || c.resetDue || c.probeDue || c.rcv.ack == AckNow
}

// hasPayload reports whether bytes or the FIN have to be sent, for the first time or again.
func (s *sender) hasPayload() bool { return s.next < s.end || s.next == s.fin || s.board.lost > 0 }

// Next makes seg the next segment, which then counts as sent. It returns false if none may be sent now.
func (c *Conn) Next(seg *Segment, now int64) bool {
	return c.nextMessage(seg, now) || c.nextAny(seg, now)
}

func (c *Conn) nextAny(seg *Segment, now int64) bool {
	switch s := &c.snd; {
	case c.resetDue:
		c.resetDue = false
		c.begin(seg, s.acceptableSeq(), RST|ACK, now)
		seg.Flags, seg.Window = RST|ACK, 0
		return true
	case c.rcv.ack == AckNow:
		return c.NextAck(seg, now)
	case c.state >= TimeWait:
		return false
	case c.probeDue:
		need, dueAt := c.rcv.ack, c.rcv.delayed.at
		c.begin(seg, s.acked-1, ACK, now)
		c.probeDue, c.rcv.ack, c.rcv.delayed.at = false, need, dueAt // the peer ignores what an old segment acknowledges
		return true
	case !s.hasPayload():
		s.pacer.rest()
		return false
	}
	return c.nextPayload(seg, now)
}

// maxPacket is the most payload of a GSO packet, in bytes. It leaves room for the headers in 64 KiB.
const maxPacket = 1<<16 - 1 - 14 - 40 - MaxHeaderLen

// nextPayload is Next for lost bytes, new ones, or the FIN, in this order.
func (c *Conn) nextPayload(seg *Segment, now int64) bool {
	s := &c.snd
	p, r := &s.path, &s.recovery
	if s.spacing = s.isCrowded() && now < s.spacedAt(); s.spacing {
		s.pacer.rest()
		return false
	}
	if s.next == s.acked && s.edge > s.next {
		s.control.Resumed(p, time.Duration(now-s.sentAt), now)
		s.pacer.resume(p)
	}
	most := min(p.Window-p.InFlight, s.pacer.packetSize(p), maxPacket)
	if r.probeDue {
		most = p.MSS
	} else if p.InFlight == 0 {
		most = max(most, p.MSS)
	}
	isNew := s.board.lost == 0
	if isNew && s.ecn.cwr != 0 {
		most = min(most, p.MSS) // some NICs would copy CWR into each segment of a GSO packet
	}
	part, isProbe := s.nextProbe(now)
	if !isNew {
		part = s.board.firstLost(most, s.retransmitEdge())
	} else if !isProbe {
		part = span{s.next, s.next + int64(c.sendable(most))}
	}
	if part.start == part.end {
		s.pacer.rest()
		r.probeDue = false
		return false
	}
	if !r.probeDue && !s.pacer.allows(p, now) {
		return false
	}
	if part.start == s.acked { // the timer runs for the last transmission of the first byte, as on Linux
		s.timerFrom = now
	}
	if s.next == s.acked {
		s.delivery.begin(now)
	}
	if isNew {
		s.stamp(s.board.add(part), now)
		if s.next = part.end; int(part.end-part.start)%p.MSS != 0 {
			s.short = part.end
		}
	} else {
		sent := record{start: part.start, size: int32(part.end - part.start)}
		s.stamp(&sent, now)
		s.board.resend(sent)
		c.recordRetransmission(part, now)
	}
	r.probeDue = false
	s.countSent(int(part.end-part.start), now)
	if c.putPayload(seg, part, now); isNew {
		s.ecn.mark(seg)
	}
	if isProbe {
		s.mtu.probe, seg.IsMTUProbe = part, true
	}
	return true
}

// segmentWindow returns the congestion window in segments.
func (s *sender) segmentWindow() int { return max(s.path.Window/s.path.MSS, congestion.InitialWindow) }

// isCrowded reports whether new bytes are next, and as many packets are in flight as the window has segments. That happens
// with short writes. Many queues count packets, and a window of bytes alone would allow thousands.
func (s *sender) isCrowded() bool {
	b, r := &s.board, &s.recovery
	n := len(b.records.items()) - b.sacked
	return n >= congestion.InitialWindow && n-r.duplicateBytes/s.path.MSS >= s.segmentWindow() && b.lost == 0 && s.unsent() > 0 && !r.probeDue
}

// spacedAt returns when a crowded sender may send the writes that have waited, in one packet. The initial window waits for an
// ACK (RFC 5681, section 3.1). Later, packets are spaced at one window for each RTT. Waiting for an ACK would cost a program
// with many short messages a round trip each time, because its few bytes never enlarge the window.
func (s *sender) spacedAt() int64 {
	if s.acked == s.first {
		return Never
	}
	return s.sentAt + int64(s.path.SRTT)/int64(s.segmentWindow())
}

// stamp records when a packet is sent, and the state that its sample of the delivery rate needs.
func (s *sender) stamp(r *record, now int64) {
	r.order, r.sentAt, r.before = s.path.Sent, now, s.delivery.deliveryState
}

// sendable returns how many new positions to send in one packet, if the congestion window allows most.
func (c *Conn) sendable(most int) int {
	s := &c.snd
	if s.next == s.fin {
		// The FIN needs room too. A peer may drop one beyond its window, and then every acknowledgement behind it.
		return int(min(max(s.edge-s.next, 0), 1))
	}
	mss, idle := s.path.MSS, s.next == s.acked
	window := int(max(min(s.edge, s.acked+maxRecords*int64(mss))-s.next, 0))
	switch n := min(s.unsent(), window, most); {
	case n <= 0 || len(s.board.records.items()) >= maxRecords:
		return 0
	case n == s.unsent() && s.fin != Never && n < min(mss, window):
		return n + 1 // the FIN joins the last bytes
	case n == s.unsent() && (!c.Nagle || s.short <= s.acked || s.fin != Never):
		return n
	case n >= mss:
		return n - n%mss
	case n == window && (idle || int64(n) >= s.largestWindow/2): // RFC 9293, section 3.8.6.2.1
		return n
	}
	return 0
}

// retransmitEdge returns the position up to which bytes may be sent again. An edge that has moved back by less than a
// unit has only been rounded (RFC 7323, section 2.4).
func (s *sender) retransmitEdge() int64 { return s.edge + 1<<s.scale - 1 }

// countInFlight is called after the scoreboard has changed.
func (s *sender) countInFlight() {
	s.path.InFlight = max(s.board.inFlight-s.recovery.duplicateBytes, 0)
}

func (s *sender) countSent(n int, now int64) {
	p := &s.path
	p.Sent += int64(n)
	s.countInFlight()
	if p.InFlight >= p.Peak || s.acked >= s.peakUntil {
		p.Peak, s.peakUntil = p.InFlight, s.next
	}
	s.sentAt = now
	s.pacer.count(p, n, now)
}

// putPayload makes seg the segment with a part of the stream.
func (c *Conn) putPayload(seg *Segment, part span, now int64) {
	s := &c.snd
	c.begin(seg, part.start, ACK, now)
	if part.end > s.fin {
		seg.Flags |= FIN
		part.end--
	}
	if seg.Len = int(part.end - part.start); seg.Len == 0 {
		return
	}
	if part.end == s.end {
		seg.Flags |= PSH
	}
	seg.chunks = s.chunks[s.find(part.start):]
	for i, at := 0, part.start; at < part.end; i++ {
		b := seg.chunks[i].from(at)
		b = b[:min(int64(len(b)), part.end-at)]
		seg.Payload, at = append(seg.Payload, b), at+int64(len(b))
	}
}
