package tcpconn

import "github.com/ringtail-net/ringtail/stack/internal/congestion"

// This file implements Explicit Congestion Notification (RFC 3168, section 6.1). A congested router
// marks a packet with CE instead of dropping it. The receiver then sets ECE in its ACKs, until the
// sender reports with CWR that it has reduced its window.

// A Codepoint is the ECN field of an IP header (RFC 3168, section 5).
type Codepoint uint8

// The codepoints, with their values in the header.
const (
	NotECT Codepoint = iota
	ECT1
	ECT0
	CE
)

// CodepointOf returns the ECN field of an IPv4 type of service or an IPv6 traffic class.
func CodepointOf(tos uint8) Codepoint { return Codepoint(tos) & CE }

// An ecnReceiver echoes CE marks (RFC 3168, section 6.1.3). In the zero value, ECN is off.
type ecnReceiver struct {
	on    bool
	echo  Flags  // ECE from a mark until the next CWR, and otherwise 0
	marks uint32 // number of received segments with CE
}

// receive processes an acceptable segment, and reports whether its ACK is too urgent to be delayed.
// The ACK is urgent if it is the first to echo a mark, or if the sender has just reduced its
// window, which may now be a single segment.
func (e *ecnReceiver) receive(s *Segment) (isUrgent bool) {
	if s.Flags&CWR != 0 { // some BSDs also set CWR on segments without payload
		e.echo = 0
		isUrgent = s.Len > 0
	}
	if s.ECN == CE && s.Len > 0 {
		isUrgent = isUrgent || e.echo == 0
		e.echo = ECE
		e.marks++
	}
	return isUrgent
}

// An ecnSender responds to ECE (RFC 3168, section 6.1.2). In the zero value, ECN is off.
type ecnSender struct {
	ect      Codepoint // codepoint for new data: ECT0, or NotECT if ECN is off
	cwr      Flags     // CWR from a window reduction until new data is sent, and otherwise 0
	reducing bool      // the window is being reduced for an ECE, and no recovery has taken over
	// echoed is set if an ECE has caused the last reduction, or has arrived since. An undo must
	// then not restore the window.
	echoed bool
	// until is SND.NXT at the last reduction. The peer sent the ACKs up to this position before it
	// received the CWR, so an ECE in them reports no new congestion.
	until int64
}

// mark sets ECT, and a pending CWR, in a segment whose payload is sent for the first time. Other
// segments must carry neither (RFC 3168, sections 6.1.4 to 6.1.6).
func (e *ecnSender) mark(seg *Segment) {
	if e.ect != NotECT && seg.Len > 0 {
		seg.ECN = e.ect
		seg.Flags |= e.cwr
		e.cwr = 0
	}
}

// acked processes the ECE flag of an ACK. The window is reduced at most once per window of data,
// for marks and losses together.
func (e *ecnSender) acked(s *sender, flags Flags, ack, now int64) {
	e.endReduction(s, now)
	if flags&ECE == 0 {
		return
	}
	e.echoed = true
	if ack > e.until && s.recovery.state == open {
		e.reduce(s, now)
	}
}

// reduce begins a window reduction in response to an ECE.
func (e *ecnSender) reduce(s *sender, now int64) {
	e.cwr = CWR
	e.until = s.nxt
	e.reducing = true
	// This reduction supersedes the undo or the reduction that an earlier retransmission could
	// still cause.
	s.recovery.mayUndo = false
	s.recovery.probeEnd = 0
	s.control.Changed(&s.path, congestion.Marked, now)
	e.endReduction(s, now)
}

// endReduction ends the reduction once all data that was sent before it is acknowledged.
func (e *ecnSender) endReduction(s *sender, now int64) {
	if e.reducing && s.una >= e.until {
		e.reducing = false
		s.control.Changed(&s.path, congestion.Recovered, now)
	}
}

// beginRecovery lets a loss recovery take over from any reduction for an ECE. It is called before a
// loss or a timeout reduces the window.
func (e *ecnSender) beginRecovery(s *sender) {
	if e.ect != NotECT {
		e.echoed = e.echoed && (e.reducing || s.recovery.state != open)
		e.cwr = CWR
		e.until = s.nxt
		e.reducing = false
	}
}

// undone is called after an undo has restored the window. It reduces the window again if an ECE has
// arrived, because that congestion was real.
func (e *ecnSender) undone(s *sender, now int64) {
	e.cwr = 0
	e.until = s.una - 1
	if e.echoed {
		e.reduce(s, now)
	}
}
