package tcpconn

import "time"

// An opener is a host's part in the handshake. It dials, or it listens.
type opener struct {
	HalfOpen
	listener *Listener[bool] // nil: the host dials
	isActive bool            // the HalfOpen is in use
	secret   InitialSecret
	offer    Offer
	lacks    lacks

	// They replace the numbers that follow from the secret, except in a cookie.
	firstSeq, firstClock uint32

	congestion string
	opened     func() // is called when the host has its Conn
}

// lacks are the options that a host neither sends nor understands.
type lacks struct{ mss, scale, sack, timestamps bool }

func (l lacks) strip(s *Segment) {
	s.HasTimestamps, s.Syn.SACK = s.HasTimestamps && !l.timestamps, s.Syn.SACK && !l.sack
	if l.mss {
		s.Syn.MSS = 0
	}
	if l.scale {
		s.Syn.HasScale, s.Syn.Scale = false, 0
	}
}

// After patience the links lose nothing until both hosts are connected. So a handshake never has a reason to time out.
const patience = 10 * time.Second

func (m *model) isOpening() bool { return m.hosts[0].opener != nil || m.hosts[1].opener != nil }

// prepare makes two hosts in CLOSED. They drop all segments until they dial or listen.
func (m *model) prepare(openers [2]*opener, o [2]Options) {
	for i := range m.hosts {
		unused := newChecked(m.t, Handshake{Congestion: openers[i].congestion}, o[i], m.now) // for traces and failures
		m.hosts[i] = &host{checked: unused, opener: openers[i], m: m, name: 'a' + rune(i), wakeAt: Never, ackAt: Never}
	}
	m.hosts[0].peer, m.hosts[1].peer = m.hosts[1], m.hosts[0]
}

func (h *host) dial() {
	o := h.opener
	h.m.dials++
	o.Dial(&ID{}, o.offer, &o.secret, h.m.now)
	o.activate()
	h.turn()
}

func (h *host) listen(backlog int) *Listener[bool] {
	o := h.opener
	o.listener = &Listener[bool]{Backlog: backlog, Secret: &o.secret, Cookies: &Cookies{Secret: Secret{1}}}
	return o.listener
}

func (o *opener) activate() {
	o.isActive, o.iss, o.clockZero = true, o.firstSeq, o.firstClock
}

// turnOpening is turn for a host without a Conn.
func (h *host) turnOpening() {
	o, now := h.opener, h.m.now
	if h.wakeAt = Never; o.isActive {
		h.must(o.Tick(now), "the handshake does not time out")
		h.wakeAt = o.Deadline() + int64(h.m.upTo(h.late))
	}
	for o.Next(&h.seg, now) {
		o.lacks.strip(&h.seg)
		h.send(&h.seg)
	}
}

// receiveOpening passes a segment to the handshake. It returns true if the host now has a Conn that needs the segment too.
func (h *host) receiveOpening(s *Segment) bool {
	m, o, l := h.m, h.opener, h.opener.listener
	o.lacks.strip(s)
	if o.isActive && l != nil && l.Supersedes(&o.HalfOpen, &ID{}, s, m.now) {
		o.isActive = false
		l.Forget()
	}
	// A cookie fits only the first byte. The listener cannot tell a later segment from one of an unknown connection.
	defer func() { m.mayReset = m.mayReset || l != nil && o.due == RST && s.Seq != h.peer.agreed.SendNext }()
	switch {
	case o.isActive:
		verdict := o.Receive(s, m.now)
		h.must(verdict != Refused || m.mayReset, "the handshake is not refused")
		if verdict == Refused {
			m.isReset = true
		}
		if verdict != Opened || l != nil && l.IsFull() {
			return false
		}
	case l == nil:
		return false
	default:
		switch l.Receive(&o.HalfOpen, &ID{}, s, o.offer, m.now) {
		case Pending:
			o.activate()
			return false
		case Opened:
			m.byCookie = true
		default:
			return false
		}
	}
	h.agreed, h.announced = o.Agreed(s, m.now), o.offer
	h.agreed.Congestion, h.lacked = o.congestion, o.lacks
	h.opener, h.wakeAt = nil, Never
	h.init(h.agreed, h.Options, m.now)
	if !m.isOpening() {
		h.checkAgreement()
		h.peer.checkAgreement()
	}
	if o.opened != nil {
		o.opened()
	}
	return s.Flags&SYN == 0
}

// checkAgreement compares the result of the host's handshake with its peer's, and with what both have offered.
func (h *host) checkAgreement() {
	own, peer := &h.agreed, &h.peer.agreed
	a, b := h.lacked, h.peer.lacked
	h.must(own.SendNext == peer.ReceiveNext && own.SendScale == peer.ReceiveScale, "both ends have the same numbers and scales")
	h.must(own.Timestamps == (!a.timestamps && !b.timestamps), "timestamps are used if both ends have them")
	keeps := own.Timestamps || !h.m.byCookie
	h.must(own.SACK == (keeps && !a.sack && !b.sack), "SACK is used if both ends have it")
	// After a simultaneous open with a repeated SYN, only one end may have ECN, as on Linux.
	h.must(!own.ECN || peer.ECN || peer.EchoesCE || h.m.dials == 2, "the peer of an end with ECN echoes marks")
	h.must(!own.ECN || keeps && h.announced.ECN, "ECN is used only on request")
	needsScale := max(h.announced.ReadBuffer, h.announced.MaxReadBuffer) > 1<<16-1
	h.must(own.ReceiveScale > 0 == (keeps && !a.scale && !b.scale && needsScale), "the window is scaled if both ends can do that")
	peerMSS := h.peer.announced.MSS
	if a.mss || b.mss {
		peerMSS = 536
	}
	most := min(h.announced.MSS, peerMSS)
	h.must(own.MSS == most || h.m.byCookie && own.MSS <= max(most, int(cookieMSS[0])), "the MSS suits both ends")
}
