package tcpconn

import "time"

// delayedAck makes the receiver of a bulk transfer acknowledge every second segment (RFC 9293, section 3.8.6.3). An ACK for
// each one would fill the slow direction of an asymmetric link.
type delayedAck struct {
	at     int64 // when the ACK for a single segment is due, or Never
	lastAt int64 // when the last segment came whose ACK could have been delayed
	quick  int   // so many of those are still acknowledged at once
}

const (
	// bulkAckDelay is how long an ACK waits for the second segment, as on Linux.
	bulkAckDelay = 40 * time.Millisecond
	// quickAcks is how many segments are acknowledged singly while the sender's window is probably small: at the start,
	// after a loss, and after a pause that may have been a timeout. Linux uses as many.
	quickAcks = 16
)

// expectsAnother reports whether the sender of an in-order segment will send the next one without waiting for an ACK. It
// will if it has more bytes, which a missing PSH shows, and the window has room. A GRO packet is two segments already.
func (r *receiver) expectsAnother(s *Segment, mss int) bool {
	return s.Flags&(PSH|FIN) == 0 && s.Len <= mss && r.window() >= 2*int64(s.Len)
}

// begin delays the ACK for a segment, and reports whether it has done so.
func (d *delayedAck) begin(now int64) bool {
	if now-d.lastAt >= int64(ackDelay) {
		d.quick = quickAcks
	}
	if d.lastAt = now; d.quick > 0 {
		d.quick--
		return false
	}
	d.at = now + int64(bulkAckDelay)
	return true
}
