package tcpconn

import "time"

// pauseGrace is how long no connection times out after a pause. It allows for several
// retransmissions, or for two SYNs.
const pauseGrace = 3 * time.Second

// A Pause is the last long pause of the process, as by SIGSTOP or by the migration of a virtual
// machine. ACKs wait in the device during a pause, or are dropped there, and nothing is
// retransmitted. So a segment that was sent before the pause gives no RTT sample, and a connection
// retransmits before it times out. The zero value means that there was no pause.
type Pause struct {
	endedAt    int64
	graceUntil int64
}

// End records that a pause has just ended. Each pause renews the grace, so dead connections time
// out only once the process has run for pauseGrace.
func (p *Pause) End(now int64) {
	p.endedAt = now
	p.graceUntil = now + int64(pauseGrace)
}

// endedAfter reports whether the time since t includes a pause.
func (p *Pause) endedAfter(t int64) bool { return t < p.endedAt && p.endedAt != 0 }

// isInGrace reports whether t is within pauseGrace after the pause.
func (p *Pause) isInGrace(t int64) bool { return p.endedAt <= t && t < p.graceUntil }
