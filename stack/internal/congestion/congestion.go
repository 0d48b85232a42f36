// Package congestion decides how much a TCP sender may have in flight, and how fast it sends.
//
// The sender finds out what was delivered and what was lost, and retransmits. It reports that to a [Controller], which
// sets two limits in the [Path] that they share: a window and a pacing rate.
//
//	p := congestion.Path{MSS: 1460}
//	c := congestion.New("cubic", &p, seed, now)
//	// Send while p.InFlight+p.MSS <= p.Window, at p.Rate. For each acknowledgement, update p, and then:
//	c.Acked(&p, congestion.Ack{Now: now, Delivered: n, RTT: rtt})
//
// Reno and CUBIC take a loss as the sign of a full queue. They enlarge the window until one comes, and then cut it.
// Reno (RFC 5681) halves it, and adds a segment for each round trip. CUBIC (RFC 9438) cuts less, and returns to the
// old window in a time that does not depend on the round trip. Both fill every queue, and both are slow on a long path
// that loses packets at random. BBR (version 1) measures the path's bandwidth and round trip instead, and paces.
// It keeps queues short and ignores random loss, but takes more than its share of a short queue from the other two.
//
// A controller is for one goroutine at a time. It allocates nothing after New, reads no clock and computes in integers,
// so a simulation has the same result on every architecture.
//
// Note: a window that the sender does not use has not been tested, and must not grow. The sender has to keep
// Path.Peak and Ack.AppLimited true, or a program that sends little gets a huge window or a tiny rate.
package congestion

import (
	"math"
	"slices"
	"time"
)

// A Controller is the congestion control of one connection. Times are nanoseconds of any monotonic clock.
type Controller interface {
	// Acked is called for each acknowledgement that reports bytes as delivered, and whenever bytes are found lost.
	// Changed has been called before, if the acknowledgement begins or ends a recovery.
	Acked(p *Path, a Ack)
	// Changed is called when a recovery begins or ends.
	Changed(p *Path, e Event, now int64)
	// Resumed is called before a segment is sent while no other is unacknowledged. The last one was sent idle ago.
	Resumed(p *Path, idle time.Duration, now int64)
	// Phase names the controller's state for statistics, such as "slow-start".
	Phase() string
}

// Path is what a sender and its controller share. All amounts are bytes of payload.
type Path struct {
	// The sender sets these.
	MSS      int           // of a full segment; it may change
	InFlight int           // sent, and neither delivered nor lost
	Peak     int           // the largest InFlight of about the last round trip: below Window, something else limits the sender
	Sent     int64         // since the connection began, with retransmissions
	SRTT     time.Duration // smoothed round-trip time; until the first sample, that of the handshake or 0
	MinRTT   time.Duration // the least sample of the last minutes; 0: none yet
	RTO      time.Duration // the retransmission timeout, without backoff

	// The controller sets these.
	Window    int   // the most that InFlight may be: cwnd
	Threshold int   // of slow start: ssthresh, or NoThreshold
	Rate      int64 // of pacing, in bytes a second; 0: no pacing

	// CatchUp is how far a late sender may fall behind Rate, and still send what it has missed. 0: the pacer decides.
	CatchUp time.Duration
}

// NoThreshold is the Threshold of a sender that is in its first slow start, or whose controller has none.
const NoThreshold = math.MaxInt32

// InitialWindow is the first Window, in segments (RFC 6928).
const InitialWindow = 10

// Ack is what a sender has learned from an acknowledgement, or from its reordering timer.
type Ack struct {
	Now       int64
	Delivered int           // bytes that are acknowledged for the first time, also selectively
	Lost      int           // bytes that were found lost
	Advanced  bool          // the cumulative acknowledgement has moved
	RTT       time.Duration // of the newest delivered segment, at least 1 ns; 0: no sample
	NewRound  bool          // that segment was sent after the last round trip began, so the next one begins

	// Rate is a sample of the delivery rate in bytes a second (draft-cheng-iccrg-delivery-rate-estimation); 0: none.
	Rate       int64
	AppLimited bool // the program has limited that rate, and not the network
}

// An Event is the start or the end of a recovery.
type Event uint8

const (
	// Loss begins a fast recovery. InFlight is without the lost bytes already.
	Loss Event = iota
	// Timeout is an expiry of the retransmission timer. It may come within a recovery of either kind. InFlight is 0.
	Timeout
	// Recovered ends a recovery: all that was sent before it is acknowledged.
	Recovered
	// Undone reports that the last recovery was needless. It ends that recovery, or comes after its Recovered.
	Undone
	// Marked begins a reduction without a loss, because a router has marked a segment (RFC 3168). Recovered ends it, unless Loss
	// or Timeout continues it as a recovery. BBR ignores marks, as on Linux.
	Marked
)

// Default is the name of the controller that a host has unless its configuration names another.
const Default = "cubic"

// Names are those that [New] accepts.
var Names = []string{"bbr", "cubic", "reno"}

// New returns the controller with a name, or nil if there is none. It sets Window, Threshold and Rate. A Window that is
// not 0 stays: the connection has had another controller. seed is random, and makes connections differ.
func New(name string, p *Path, seed uint32, now int64) Controller {
	if !slices.Contains(Names, name) {
		return nil
	}
	if p.Window == 0 {
		p.setWindow(p.segments(InitialWindow))
	}
	p.Threshold, p.CatchUp = NoThreshold, 0
	if name == "bbr" {
		return newBBR(p, seed, now)
	}
	return newLossBased(p, name == "cubic")
}

// maxWindow is the largest window of TCP (RFC 7323, 2.3).
const maxWindow = 1 << 30

// setWindow sets Window, within its bounds. Sums and products of bytes are int64, because an int may have 32 bits.
func (p *Path) setWindow(n int64) { p.Window = int(min(max(n, int64(p.MSS)), maxWindow)) }

// segments returns the bytes of n full segments.
func (p *Path) segments(n int64) int64 { return n * int64(p.MSS) }

// windowLimited reports whether the sender has used its window in the last round trip.
func windowLimited(p *Path) bool {
	unused := p.Window - p.Peak
	if p.Window < p.Threshold && unused < p.Peak {
		return true // the window has doubled since
	}
	// A paced sender with late timers stays a little below its window.
	return unused < p.MSS+p.Window>>3
}

// timerSlack is how late the sender's timers are. Pacing cannot spread segments over a shorter time.
const timerSlack = time.Millisecond
