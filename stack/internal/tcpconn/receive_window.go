package tcpconn

// AckNeed is how soon the peer needs an acknowledgement. The owner decides how long the less urgent ones wait.
type AckNeed uint8

const (
	// NoAck means that all received bytes are acknowledged, or that their ACK waits for another segment or the deadline.
	NoAck AckNeed = iota
	// AckLater is for one short segment. The program's answer may acknowledge it.
	AckLater
	// AckSoon may wait for the other segments of a burst, but not for the program.
	AckSoon
	// AckNow reports a gap or a duplicate. [Conn.Next] returns it, and should be called before the next Receive: senders
	// count such acknowledgements.
	AckNow
)

// AckNeed returns how soon [Conn.NextAck] should be called.
func (c *Conn) AckNeed() AckNeed { return c.rcv.ack }

// NextAck makes s an acknowledgement without payload. It returns false if none is needed.
func (c *Conn) NextAck(s *Segment, now int64) bool {
	if c.rcv.ack == NoAck {
		return false
	}
	c.begin(s, c.snd.acceptableSeq(), ACK, now)
	if c.sack {
		c.rcv.putBlocks(s, (MaxHeaderLen-s.HeaderLen()-4)/blockLen)
	}
	return true
}

// begin makes s a segment without payload that acknowledges all received bytes.
func (c *Conn) begin(s *Segment, seq int64, flags Flags, now int64) {
	r := &c.rcv
	if room := c.room(); room > 0 {
		r.edge = max(r.edge, r.next+room)
	}
	s.Seq, s.Ack, s.Flags, s.Window = uint32(seq), uint32(r.next), flags|r.ecn.echo, uint16(r.window()>>(r.scale&63))
	s.HasTimestamps, s.TSVal, s.TSEcr = c.timestamps, c.timestamp(now), r.timestamp
	s.ECN, s.IsMTUProbe, s.Blocks, s.Len, s.Payload = NotECT, false, 0, 0, s.Payload[:0]
	r.ack, r.acked, r.delayed.at = NoAck, r.next, Never
	c.counters.SegmentsOut++
	c.shared.SegmentsOut++
}

// window returns the window that the peer has, in bytes. It is rounded down to whole units, so its edge may move back by
// less than one. The bytes up to r.edge are still accepted (RFC 7323, section 2.4).
func (r *receiver) window() int64 { return r.inUnits(r.edge - r.next) }

func (r *receiver) inUnits(n int64) int64 { return min(max(n, 0), r.most) & r.most }

// room returns the window for which the buffer has room. It returns 0 if that is so small that the peer would send short
// segments (RFC 9293, section 3.8.6.2.2).
func (c *Conn) room() int64 {
	r, size := &c.rcv, c.ReadBuffer
	if c.Pressure > 0 {
		size = min(size, c.smallBuffer())
	}
	size = max(size, 1<<(r.scale&63))
	free := size - c.Unread()
	if free < min(size/4, c.snd.path.MSS) {
		return 0
	}
	return r.inUnits(int64(free))
}

// ampleWindow is the window, in bytes, with which the peer can wait for an ACK that is pending anyway. A handshake has a small
// window, so the first read of each connection would otherwise send an ACK just before the answer.
const ampleWindow = 16 << 10

// UpdateWindow makes an acknowledgement due if that would more than double the peer's window.
// Call it after the options have changed.
func (c *Conn) UpdateWindow() {
	r := &c.rcv
	if r.ack >= AckSoon || r.ack == AckLater && r.window() >= ampleWindow {
		return
	}
	if r.fin == Never && c.state < Closed && c.room() > 2*r.window() {
		r.ack = AckSoon
	}
}
