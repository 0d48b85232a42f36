package tcpconn

// A Remnant is all that a connection needs in TIME-WAIT once the program has closed it. It is a twentieth of a [Conn], and has
// no pointers, so the garbage collector does not scan it. To process a segment, restore the connection and save it again.
type Remnant struct {
	endAt, challengeAt, timestampAt int64

	sendNext, receiveNext uint32
	oldAcks, oldBytes     uint32 // how far behind these two an ACK and a duplicate are still acceptable
	window                uint32 // in bytes
	clockZero, timestamp  uint32
	scale                 uint8
	timestamps, sack      bool
	gotSYN                bool
}

// End returns when TIME-WAIT ends.
func (m *Remnant) End() int64 { return m.endAt }

// Save makes m the remnant of c. It returns false unless c is closed, is in TIME-WAIT, and has nothing to send.
func (m *Remnant) Save(c *Conn) bool {
	s, r := &c.snd, &c.rcv
	if c.state != TimeWait || !c.orphan || r.ack != NoAck {
		return false
	}
	*m = Remnant{
		endAt: c.endAt, challengeAt: c.challengeAt, timestampAt: r.timestampAt, sendNext: uint32(s.next), receiveNext: uint32(r.next),
		oldAcks: uint32(min(s.largestWindow, s.acked-s.first)), oldBytes: uint32(max(c.ReadBuffer, c.MaxReadBuffer)),
		window: uint32(r.window()), clockZero: c.clockZero, timestamp: r.timestamp,
		scale: r.scale, timestamps: c.timestamps, sack: c.sack, gotSYN: r.gotSYN,
	}
	return true
}

// Restore makes c the connection whose remnant m is. Only Receive and NextAck may be called for it.
func (m *Remnant) Restore(c *Conn, shared *Shared) {
	*c = Conn{}
	c.ReadBuffer, c.MaxReadBuffer, c.state, c.refuses, c.orphan = int(m.window), int(m.oldBytes), TimeWait, true, true
	c.timestamps, c.sack, c.clockZero = m.timestamps, m.sack, m.clockZero
	c.challengeAt, c.endAt, c.shared = m.challengeAt, m.endAt, shared
	s, r := &c.snd, &c.rcv
	r.init(Handshake{ReceiveNext: m.receiveNext, ReceiveWindow: int(m.window), ReceiveScale: m.scale, PeerTimestamp: m.timestamp}, &shared.spares, m.timestampAt)
	r.fin, r.gotSYN = r.next-1, m.gotSYN
	s.init(Handshake{SendNext: m.sendNext, SendWindow: int(m.oldAcks)}, &shared.spares)
	s.first, s.fin = s.next-int64(m.oldAcks), s.next-1
}
