package tcpconn

// A TimeWaitState is the compact form of a connection in TIME-WAIT that the application has closed.
// It is a twentieth of the size of a [Conn], and contains no pointers, so the garbage collector
// does not scan it. To process a segment, restore the connection and then save it again.
type TimeWaitState struct {
	endAt, challengeAt, timestampAt int64

	sendNext, receiveNext uint32
	oldAcks               uint32 // how far an acceptable ACK may lie before sendNext
	oldBytes              uint32 // how far an acceptable duplicate may lie before receiveNext
	window                uint32 // in bytes
	clockZero, timestamp  uint32
	scale                 uint8
	timestamps, sack      bool
	gotSYN                bool
}

// End returns when TIME-WAIT ends.
func (m *TimeWaitState) End() int64 { return m.endAt }

// Save stores the TIME-WAIT state of c in m. It returns false unless c is in TIME-WAIT, was closed
// by the application, and has nothing to send.
func (m *TimeWaitState) Save(c *Conn) bool {
	s, r := &c.snd, &c.rcv
	if c.state != TimeWait || !c.orphan || r.ack != NoAck {
		return false
	}
	*m = TimeWaitState{
		endAt:       c.endAt,
		challengeAt: c.challengeAt,
		timestampAt: r.timestampAt,
		sendNext:    uint32(s.nxt),
		receiveNext: uint32(r.nxt),
		oldAcks:     uint32(min(s.largestWindow, s.una-s.first)),
		oldBytes:    uint32(max(c.ReadBuffer, c.MaxReadBuffer)),
		window:      uint32(r.window()),
		clockZero:   c.clockZero,
		timestamp:   r.timestamp,
		scale:       r.scale,
		timestamps:  c.timestamps,
		sack:        c.sack,
		gotSYN:      r.gotSYN,
	}
	return true
}

// Restore rebuilds c from the saved TIME-WAIT state m. The restored connection supports only
// Receive and NextAck.
func (m *TimeWaitState) Restore(c *Conn, shared *Shared) {
	*c = Conn{}
	c.ReadBuffer = int(m.window)
	c.MaxReadBuffer = int(m.oldBytes)
	c.state = TimeWait
	c.refuses = true
	c.orphan = true
	c.timestamps = m.timestamps
	c.sack = m.sack
	c.clockZero = m.clockZero
	c.challengeAt = m.challengeAt
	c.endAt = m.endAt
	c.shared = shared

	s, r := &c.snd, &c.rcv
	h := Handshake{
		ReceiveNext:   m.receiveNext,
		ReceiveWindow: int(m.window),
		ReceiveScale:  m.scale,
		PeerTimestamp: m.timestamp,
	}
	r.init(h, &shared.spares, m.timestampAt)
	r.fin = r.nxt - 1
	r.gotSYN = m.gotSYN
	s.init(Handshake{SendNext: m.sendNext, SendWindow: int(m.oldAcks)}, &shared.spares)
	s.first = s.nxt - int64(m.oldAcks)
	s.fin = s.nxt - 1
}
