package tcpconn

import "github.com/ringtail-net/ringtail/stack/internal/congestion"

// Explicit Congestion Notification (RFC 3168, section 6.1). A router marks a packet with CE instead of dropping it. The receiver
// sets ECE in its ACKs until the sender has reduced its window, and has reported that by CWR.

// A Codepoint is the ECN field of an IP header (RFC 3168, section 5).
type Codepoint uint8

// The codepoints, with their values in the header.
const (
	NotECT Codepoint = iota
	ECT1
	ECT0
	CE
)

// CodepointOf returns the ECN field of IPv4's type of service, or of IPv6's traffic class.
func CodepointOf(tos uint8) Codepoint { return Codepoint(tos) & CE }

// ecnReceiver echoes marks (RFC 3168, section 6.1.3). The zero value is that of a connection without ECN.
type ecnReceiver struct {
	on    bool
	echo  Flags  // ECE from a mark until the next CWR, else 0
	marks uint32 // received segments with CE
}

// receive processes an acceptable segment. It reports whether the ACK should not be delayed: it begins an echo, or the sender's
// window has just been reduced and may be a single segment.
func (e *ecnReceiver) receive(s *Segment) (isUrgent bool) {
	if s.Flags&CWR != 0 { // also without payload, as some BSDs send it
		e.echo, isUrgent = 0, s.Len > 0
	}
	if s.ECN == CE && s.Len > 0 {
		e.echo, isUrgent = ECE, isUrgent || e.echo == 0
		e.marks++
	}
	return isUrgent
}

// ecnSender responds to echoes (RFC 3168, section 6.1.2). The zero value is that of a connection without ECN.
type ecnSender struct {
	ect      Codepoint // of new payload: ECT0, or NotECT without ECN
	cwr      Flags     // CWR from a reduction of the window until the next new payload, else 0
	reducing bool      // the congestion control responds to an echo, and no recovery has taken over
	echoed   bool      // an echo has caused the last reduction or has come since, so an undo must not restore the window
	// SND.NXT at the last reduction. An ACK up to this position was sent before the CWR arrived, so its echo is no news.
	until int64
}

// mark changes a segment whose payload is sent for the first time. Other segments must not have ECT or CWR (RFC 3168, sections
// 6.1.4 to 6.1.6).
func (e *ecnSender) mark(seg *Segment) {
	if e.ect != NotECT && seg.Len > 0 {
		seg.ECN, seg.Flags, e.cwr = e.ect, seg.Flags|e.cwr, 0
	}
}

// acked processes an ACK. It reduces the window at most once for each window of bytes, for marks and losses together.
func (e *ecnSender) acked(s *sender, flags Flags, ack, now int64) {
	e.endReduction(s, now)
	if flags&ECE == 0 {
		return
	}
	if e.echoed = true; ack > e.until && s.recovery.state == open {
		e.reduce(s, now)
	}
}

func (e *ecnSender) reduce(s *sender, now int64) {
	e.cwr, e.until, e.reducing = CWR, s.next, true
	s.recovery.mayUndo, s.recovery.probeEnd = false, 0 // this reduction replaces what an earlier retransmission may still cause
	s.control.Changed(&s.path, congestion.Marked, now)
	e.endReduction(s, now)
}

func (e *ecnSender) endReduction(s *sender, now int64) {
	if e.reducing && s.acked >= e.until {
		e.reducing = false
		s.control.Changed(&s.path, congestion.Recovered, now)
	}
}

// beginRecovery is called before a loss or a timeout reduces the window.
func (e *ecnSender) beginRecovery(s *sender) {
	if e.ect != NotECT {
		e.echoed = e.echoed && (e.reducing || s.recovery.state != open)
		e.cwr, e.until, e.reducing = CWR, s.next, false
	}
}

// undone is called after an undo has restored the window.
func (e *ecnSender) undone(s *sender, now int64) {
	if e.cwr, e.until = 0, s.acked-1; e.echoed {
		e.reduce(s, now)
	}
}
