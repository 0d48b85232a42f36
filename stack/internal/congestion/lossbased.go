package congestion

import "time"

// lossBased is Reno (RFC 5681) or CUBIC (RFC 9438). They differ in how much a loss takes from the window, in how the
// window grows above the threshold, and in that only CUBIC has HyStart++.
type lossBased struct {
	isCubic   bool
	fast      bool // in a fast recovery, or in the reduction after a mark
	timedOut  bool // in a recovery that a timeout began or interrupted
	avoiding  bool // the window has reached the threshold
	hystart   hystart
	curve     curve
	clock     int64 // when curve.age was last brought up to date
	remainder int64 // of the division in grow
	reduction reduction
	train     train

	// The state before the last recovery, for Undone.
	priorWindow, priorThreshold int32
	priorCurve                  curve
}

func newLossBased(p *Path, isCubic bool) *lossBased {
	c := &lossBased{isCubic: isCubic}
	c.pace(p)
	return c
}

func (c *lossBased) Acked(p *Path, a Ack) {
	switch {
	case c.fast:
		p.setWindow(int64(p.InFlight) + c.reduction.allowance(p, a))
	case !a.Advanced && a.RTT == 0:
		// A duplicate acknowledgement does not prove that a segment has arrived (RFC 5681, 3.2).
	case !windowLimited(p):
		// The network has not carried this window, so a larger one would be a guess (RFC 9438, 5.8).
	case p.Window < p.Threshold:
		c.slowStart(p, a)
	case c.isCubic:
		c.followCurve(p, a)
	default:
		c.grow(p, int64(p.MSS), a.Delivered)
	}
	c.train.acked(p, &a)
	c.clock = a.Now
	c.pace(p)
}

// slowStart adds all delivered bytes to the window. A limit for each acknowledgement (RFC 3465) would stall
// the growth if the peer acknowledges dozens of segments at once.
func (c *lossBased) slowStart(p *Path, a Ack) {
	n := int64(a.Delivered)
	if c.isCubic && p.Threshold == NoThreshold {
		if c.hystart.done(a) {
			p.Threshold = p.Window
		} else if c.hystart.conservative() {
			n /= conservativeDivisor
		}
	}
	p.setWindow(min(int64(p.Window)+n, int64(p.Threshold)))
}

// grow enlarges the window at a rate of gain bytes for each window of delivered bytes.
func (c *lossBased) grow(p *Path, gain int64, delivered int) {
	w := int64(p.Window)
	n := c.remainder + gain*min(int64(delivered), w)
	c.remainder = n % w
	p.setWindow(w + n/w)
}

func (c *lossBased) Changed(p *Path, e Event, now int64) {
	switch e {
	case Loss, Marked:
		if !c.fast { // a loss after a mark is the same congestion
			c.lowerThreshold(p)
		}
		c.reduction = reduction{sentBefore: p.Sent}
	case Timeout:
		if !c.fast && !c.timedOut { // one congestion counts once
			c.lowerThreshold(p)
		}
		c.curve = curve{} // RFC 9438, 4.8
		p.Window = p.MSS
	case Recovered:
		if c.fast {
			p.Window = p.Threshold
		}
	case Undone: // RFC 9438, 4.9
		if p.Window < int(c.priorWindow) {
			p.Window, c.curve = int(c.priorWindow), c.priorCurve
		}
		p.Threshold = max(p.Threshold, int(c.priorThreshold))
	}
	c.fast, c.timedOut, c.clock = e == Loss || e == Marked, e == Timeout, now
	c.pace(p)
}

// lowerThreshold is the multiplicative decrease. It starts from the window and not from the bytes in flight, which
// are few at the end of each message. RFC 9438, 4.6 allows that if an unused window does not grow.
func (c *lossBased) lowerThreshold(p *Path) {
	c.priorWindow, c.priorThreshold, c.priorCurve = int32(p.Window), int32(p.Threshold), c.curve
	w := int64(p.Window)
	if c.isCubic {
		w = c.curve.decrease(w)
	} else {
		w /= 2
	}
	p.Threshold, c.remainder = int(max(w, p.segments(2))), 0
	c.hystart = hystart{}
}

// Resumed halves the window for each RTO of idleness, down to the initial one (RFC 2861, 3.1).
//
// Spreading the next window over a round trip would delay the end of each response by that time. So until the next ACK the
// sender paces at the bottleneck's capacity. That is as fast as a burst, and does not overflow a short queue.
func (c *lossBased) Resumed(p *Path, idle time.Duration, now int64) {
	c.clock = now
	c.train.begin(p, now)
	if idle > p.RTO && p.RTO > 0 && p.Window > InitialWindow*p.MSS {
		p.Threshold = max(p.Threshold, p.Window/4*3)
		p.Window = max(p.Window>>(idle/p.RTO), InitialWindow*p.MSS)
		c.curve.started, c.hystart = false, hystart{}
		c.pace(p)
	}
	if p.Rate != 0 {
		p.Rate = max(p.Rate, c.train.capacity)
	}
}

// pace spreads a window over a little less than a round trip, so that the window stays the limit while it grows.
func (c *lossBased) pace(p *Path) {
	c.avoiding = p.Window >= p.Threshold
	if p.SRTT < timerSlack {
		p.Rate = 0
		return
	}
	w, gain := int64(p.Window), int64(1200*time.Millisecond)
	if c.fast {
		w = max(w, int64(p.Threshold)) // Window follows InFlight, which may be next to nothing
	} else if !c.avoiding {
		gain = int64(2 * time.Second)
	}
	rtt := p.SRTT
	if p.MinRTT != 0 {
		rtt = min(rtt, p.MinRTT+max(p.MinRTT, pacedQueue))
	}
	p.Rate = max(w*gain/int64(rtt), 1)
}

// Pacing counts the delay of a queue only up to MinRTT or pacedQueue, whichever is longer. A deeper queue absorbs bursts.
// And after a stall of the process or the link, SRTT stays far too long for dozens of samples.
const pacedQueue = 25 * time.Millisecond

func (c *lossBased) Phase() string {
	switch {
	case c.fast:
		return "recovery"
	case c.timedOut:
		return "timeout"
	case c.avoiding:
		return "congestion-avoidance"
	case c.hystart.conservative():
		return "conservative-slow-start"
	}
	return "slow-start"
}
