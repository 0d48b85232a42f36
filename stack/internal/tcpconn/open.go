package tcpconn

import (
	"cmp"
	"math"
	"time"
)

// An Opening is a connection in SYN-SENT or SYN-RECEIVED (RFC 9293, section 3.5). It is no [Conn], so a flood of SYNs takes
// little memory, and an established connection carries no state of its handshake. Its owner steps it as it steps a Conn:
//
//	o.Dial(&id, offer, &secret, now)
//	for o.Next(&out, now) { // after each call that changes o
//		send(&out)
//	}
//	wakeAt(o.Deadline()) // and then call Tick
//
//	if o.Receive(&s, now) == Opened {
//		c.Init(o.Agreed(&s, now), options, &shared, now)
//	}
type Opening struct {
	own, peer     SynOptions
	iss, irs      uint32 // the initial sequence numbers of this end and of the peer
	window        uint16 // in the SYN, so it is not scaled
	assumedMSS    uint16 // of a peer that announces none
	clockZero     uint32
	peerTimestamp uint32
	timestamps    bool
	ecn           bool // this end wants it, and so does the peer if its SYN has come
	acceptedECN   bool // a SYN-ACK with ECE was sent

	dialed, gotSYN bool
	due            Flags  // of the segment that Next returns: SYN, ACK, RST, or RST|ACK; 0: none
	wrongAck       uint32 // what a due RST answers

	sent, timeouts            uint8 // how often the SYN was sent, and how often the timer has expired
	earlyRetries              uint8 // how often retryEarly has advanced the timer
	retryIsEarly              bool  // retryAt is such an early retry, and not a timeout
	sentAt, retryAt, giveUpAt int64
	challengeAt               int64
}

// An Offer is what one end proposes in a handshake.
type Offer struct {
	// MSS is the longest segment, in bytes, that this end sends and wants to receive.
	MSS int
	// IPv6 selects the MSS of a peer that announces none (RFC 9293, section 3.7.1).
	IPv6 bool
	// The first window follows from ReadBuffer, and the window scale from MaxReadBuffer. Both are in bytes.
	ReadBuffer, MaxReadBuffer int
	// UserTimeout ends a dial after this time, as on Linux. Zero: after 127 s.
	UserTimeout time.Duration
	// ECN makes a dial request ECN. The request of a peer that dials is always accepted.
	ECN bool
}

// A Verdict is what a segment has done to a handshake.
type Verdict uint8

// The verdicts of [Opening.Receive] and [Listener.Receive].
const (
	Pending   Verdict = iota // the handshake is under way
	Opened                   // the segment ends the handshake: call Agreed
	Refused                  // the segment is a reset that ends the handshake
	Stateless                // the listener keeps nothing, but Next may have an answer
	Overflow                 // the segment is dropped because the accept queue is full
)

// How often the timer repeats a SYN and a SYN-ACK, as on Linux. The handshake ends after 127 s and 63 s.
const synRetries, synAckRetries = 6, 5

// Dial makes o a connection in SYN-SENT.
func (o *Opening) Dial(id *ID, offer Offer, secret *Secret, now int64) {
	o.begin(id, offer, secret, now)
	if o.dialed, o.ecn = true, offer.ECN; offer.UserTimeout > 0 {
		o.giveUpAt = after(now, offer.UserTimeout)
	}
}

// Answer makes o a connection in SYN-RECEIVED. The payload of the SYN is not acknowledged, so the peer sends it again.
func (o *Opening) Answer(id *ID, syn *Segment, offer Offer, secret *Secret, now int64) {
	o.begin(id, offer, secret, now)
	o.ecn = syn.ECN == NotECT // otherwise the path probably overwrites the field (RFC 3168, section 6.1.1)
	o.takeSYN(syn)
}

func (o *Opening) begin(id *ID, offer Offer, secret *Secret, now int64) {
	mss, window := min(max(offer.MSS, 1), math.MaxUint16), min(offer.ReadBuffer, math.MaxUint16)
	if window > mss {
		window -= window % mss
	}
	*o = Opening{
		own: SynOptions{MSS: uint16(mss), HasScale: true, SACK: true}, timestamps: true, window: uint16(window), assumedMSS: 536,
		due: SYN, retryAt: now + int64(initialRTO), giveUpAt: Never,
	}
	if offer.IPv6 {
		o.assumedMSS = 1220
	}
	for o.own.Scale < maxScale && max(offer.ReadBuffer, offer.MaxReadBuffer)>>o.own.Scale > math.MaxUint16 {
		o.own.Scale++
	}
	o.iss, o.clockZero = secret.initialNumbers(id, now)
}

// StartAbove makes sure that the initial sequence number is above next, which is SND.NXT of the
// previous connection with the same addresses (RFC 9293, section 3.6.1). It leaves the same gap as
// Linux. Call it before the first SYN is sent.
func (o *Opening) StartAbove(next uint32) {
	lowest := next + math.MaxUint16 + 2
	if int32(o.iss-lowest) < 0 {
		o.iss = lowest
	}
}

// takeSYN records the peer's SYN. An option is used only if both ends have it.
func (o *Opening) takeSYN(s *Segment) {
	o.gotSYN, o.irs, o.peer, o.timestamps, o.peerTimestamp = true, s.Seq, s.Syn, s.HasTimestamps, s.TSVal
	if o.own.SACK, o.own.HasScale = s.Syn.SACK, s.Syn.HasScale; !s.Syn.HasScale {
		o.own.Scale = 0
	}
	o.ecn = o.ecn && s.Flags&(ECE|CWR) == ecnSetup(s.Flags)
}

// ecnSetup returns the flags that request ECN in a SYN, or accept it in a SYN-ACK. They differ, so a peer that reflects unknown
// flags does not seem to accept (RFC 3168, section 6.1.1).
func ecnSetup(f Flags) Flags {
	if f&ACK != 0 {
		return ECE
	}
	return ECE | CWR
}

func (o *Opening) peerMSS() int { return int(cmp.Or(o.peer.MSS, o.assumedMSS)) }

// GotSYN reports whether the state is SYN-RECEIVED.
func (o *Opening) GotSYN() bool { return o.gotSYN }

// IsPassive reports whether the peer has begun the handshake.
func (o *Opening) IsPassive() bool { return !o.dialed }

// Timeouts returns how often the timer has repeated the SYN or the SYN-ACK.
func (o *Opening) Timeouts() int { return int(o.timeouts) }

// isOutdated is PAWS (RFC 7323, section 5.3), with the exceptions of [Conn.isOutdated].
func (o *Opening) isOutdated(s *Segment) bool {
	return o.timestamps && s.HasTimestamps && o.peerTimestamp != 0 && int32(s.TSVal-o.peerTimestamp) < 0
}

// Quotes reports whether an ICMP error that quotes this sequence number is about the SYN (RFC 5927, section 4.1).
func (o *Opening) Quotes(seq uint32) bool { return seq == o.iss }

// Receive processes a segment (RFC 9293, sections 3.10.7.3 and 3.10.7.4). It returns Pending, Opened or Refused. After Opened
// o is unchanged, so an owner without room for the connection may drop the segment.
func (o *Opening) Receive(s *Segment, now int64) Verdict {
	hasACK, isSYN := s.Flags&ACK != 0, s.Flags&SYN != 0
	isInWindow := s.Seq-(o.irs+1) <= uint32(o.window)
	switch {
	case s.Flags&RST != 0:
		if o.gotSYN && s.Seq == o.irs+1 || !o.gotSYN && hasACK && s.Ack == o.iss+1 {
			return Refused
		}
		if o.gotSYN && isInWindow {
			o.challenge(ACK, now) // RFC 5961, section 3.2
		}
	case hasACK && s.Ack != o.iss+1:
		o.due, o.wrongAck = RST, s.Ack
		o.retryEarly(now)
	case isSYN && hasACK && (!o.gotSYN || o.dialed && s.Seq == o.irs):
		return Opened
	case isSYN && !o.gotSYN: // a simultaneous open
		o.takeSYN(s)
		o.due = SYN
	case !o.gotSYN:
	case isSYN && !hasACK && s.Seq == o.irs: // the peer has missed the SYN-ACK
		if s.HasTimestamps {
			o.peerTimestamp = s.TSVal
		}
		o.challenge(SYN, now)
	case isSYN || !isInWindow || o.isOutdated(s):
		o.challenge(ACK, now)
	case hasACK:
		return Opened
	}
	return Pending
}

const (
	// earlyRetryDelay gives the reset a head start, so that the repeated SYN does not overtake it.
	earlyRetryDelay = 4 * time.Millisecond
	// maxEarlyRetries bounds the SYNs that a peer which ignores the resets can provoke.
	maxEarlyRetries = 3
)

// retryEarly advances the next SYN of a dial after the peer has acknowledged an older connection,
// which is usually in TIME-WAIT. The SYN was not lost, and the reset ends that connection, so there
// is no reason to wait for a timeout. Linux does the same.
func (o *Opening) retryEarly(now int64) {
	at := now + int64(earlyRetryDelay)
	if o.gotSYN || o.earlyRetries == maxEarlyRetries || o.retryIsEarly || at >= o.retryAt {
		return
	}
	o.earlyRetries++
	o.retryAt = at
	o.retryIsEarly = true
}

// challenge makes an answer due, unless the last one is too recent: see challengeInterval.
func (o *Opening) challenge(answer Flags, now int64) {
	if now >= o.challengeAt {
		o.due, o.challengeAt = answer, now+int64(challengeInterval)
	}
}

// Deadline returns when Tick has to be called. Receive may advance the deadline.
func (o *Opening) Deadline() int64 { return min(o.retryAt, o.giveUpAt) }

// Tick makes the SYN due again if its time has come. It returns false if the handshake has timed out.
func (o *Opening) Tick(now int64) (alive bool) {
	if now < o.Deadline() {
		return true
	}
	if !o.retryIsEarly {
		o.timeouts++
	}
	o.retryIsEarly = false
	if now >= o.giveUpAt || o.timeouts > synRetries || !o.dialed && o.timeouts > synAckRetries {
		return false
	}
	o.due, o.retryAt = SYN, now+int64(initialRTO)<<o.timeouts
	return true
}

// Abort makes a reset due if the peer has sent a SYN (RFC 9293, section 3.10.5). That peer may already be waiting for data.
func (o *Opening) Abort() {
	if o.due = 0; o.gotSYN {
		o.due = RST | ACK
	}
}

// Next makes out the segment that is due, and returns false if there is none.
func (o *Opening) Next(out *Segment, now int64) bool {
	*out = Segment{Seq: o.iss + 1, Flags: o.due, Payload: out.Payload[:0], HasTimestamps: o.timestamps, TSVal: o.timestamp(now)}
	if o.gotSYN {
		out.Ack, out.TSEcr, out.Flags = o.irs+1, o.peerTimestamp, o.due|ACK
	}
	switch o.due {
	case 0:
		return false
	case SYN:
		if o.gotSYN {
			o.acceptECNOnce()
		}
		out.Seq, out.Window, out.Syn = o.iss, o.window, o.own
		if o.ecn && (o.gotSYN || o.timeouts == 0) { // a firewall may have dropped the request (RFC 3168, section 6.1.1.1)
			out.Flags |= ecnSetup(out.Flags)
		}
		o.sent, o.sentAt = min(o.sent+1, 2), now
	case ACK:
		out.Window = o.window >> o.own.Scale
	case RST:
		*out = Segment{Seq: o.wrongAck, Flags: RST, Payload: out.Payload}
	}
	o.due = 0
	return true
}

// acceptECNOnce is called for each SYN-ACK, and lets only the first one have ECE, because a firewall
// may have dropped that one. After a SYN-ACK without ECE this end must not send ECT. It still echoes
// marks, because the peer may have received the first SYN-ACK (RFC 3168, section 6.1.1).
func (o *Opening) acceptECNOnce() {
	if o.acceptedECN {
		o.ecn = false
	} else {
		o.acceptedECN = o.ecn
	}
}

func (o *Opening) timestamp(now int64) uint32 {
	return o.clockZero + uint32(now/int64(time.Millisecond))
}

// Agreed returns the result of the handshake that the segment last has ended. Unless that is a SYN, the owner passes it to the
// new Conn too, because it may have payload.
func (o *Opening) Agreed(last *Segment, now int64) Handshake {
	window := int(last.Window)
	if last.Flags&SYN != 0 {
		o.takeSYN(last)
	} else {
		window <<= o.peer.Scale
	}
	h := Handshake{
		SendNext: o.iss + 1, SendWindow: window, SendScale: o.peer.Scale,
		ReceiveNext: o.irs + 1, ReceiveWindow: int(o.window), ReceiveScale: o.own.Scale,
		MSS: min(o.peerMSS(), int(o.own.MSS)), SACK: o.peer.SACK, Timestamps: o.timestamps, ECN: o.ecn, EchoesCE: o.acceptedECN,
		ClockZero: o.clockZero, PeerTimestamp: o.peerTimestamp, OwesAck: last.Flags&SYN != 0, Timeouts: int(o.timeouts),
	}
	// Karn's algorithm: after a repeated SYN, only the echo of its last timestamp gives a sample (RFC 6298, section 3). The echo
	// of an earlier one may include the time for which the peer has waited.
	if o.sent == 1 || o.sent > 1 && o.timestamps && last.HasTimestamps && last.TSEcr == o.timestamp(o.sentAt) {
		h.RTT = time.Duration(max(now-o.sentAt, 1))
	}
	return h
}
