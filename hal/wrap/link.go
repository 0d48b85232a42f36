package wrap

import (
	"math/rand/v2"
	"slices"
	"time"
)

// reorderDelay is how much longer a reordered frame is delayed. It is long compared with the
// distance of frames in a busy conversation, and short compared with TCP's retransmission timeout.
const reorderDelay = 4 * time.Millisecond

// A Link decides the fate of the wire frames of one direction of a link. It applies the same faults
// to a device ([Inject]) and to a simulated network. It is pure: packets, time and random numbers
// come in, a [Fate] comes out. It has no goroutine, never waits, and keeps no packet. Only one
// goroutine at a time may use it.
//
// The rules are called first. If all of them return Pass, the standard faults apply, in this order:
// drop, corrupt, duplicate, rate and queue, delay and jitter, reorder. Each has its own
// probability. A random number is drawn only if that is above zero.
//
// Frames arrive in the order in which they were sent, whatever the jitter. There are two
// exceptions. Reordered frames are delayed by 4 ms more, so that frames sent shortly after pass
// them. Frames for which a rule returned Deliver arrive after the delay of the rule. (If jitter
// reordered frames, every burst would cause a storm of duplicate ACKs. Use reorder for that.)
//
// Corruption flips one bit that a checksum at the receiver is certain to detect: any bit in an IPv4
// header except in its first byte, and those that a TCP, UDP or ICMP checksum covers, including the
// IPv6 addresses. It never flips bits that no checksum covers, or that change which bytes are
// covered: the Ethernet header, ARP, UDP without a checksum, the length and checksum of UDP, other
// IPv6 header fields, padding. On a real link, the frame check sequence would detect such a fault,
// so it would not be a fair test of the receiver. A frame without a suitable bit stays unchanged.
type Link struct {
	rules  *Rules
	dir    Dir
	faults Faults

	lastArrival time.Time   // when the latest frame that was not reordered arrives
	busyUntil   time.Time   // until when the transmitter is sending
	departures  []time.Time // when the frames in the queue of the rate have been sent, in order
	departed    int         // departures[:departed] are over
	inBurst     bool        // the last frame was lost by Faults.Drop
}

// NewLink returns a link for the direction dir. If f.Dir is the other one, the link has no standard
// faults. Rules may be nil.
func NewLink(f Faults, rules *Rules, dir Dir) *Link {
	if rules == nil {
		rules = new(Rules)
	}
	return &Link{rules: rules, dir: dir, faults: f.inDirection(dir)}
}

// inDirection returns the faults that apply to the frames of one direction, with the default for Queue.
func (f Faults) inDirection(dir Dir) Faults {
	if f.Dir != Both && f.Dir != dir {
		f = Faults{}
	}
	if f.Queue == 0 {
		f.Queue = DefaultQueue
	}
	return f
}

// setFaults replaces the standard faults. If the delay, the jitter or the rate changes, it returns true and
// the time by which the caller has to deliver the frames that are in flight. Otherwise new frames would
// have to wait behind them, and a link with a delay of an hour could not be restored.
func (l *Link) setFaults(f Faults, now time.Time) (deadline time.Time, retimed bool) {
	old := l.faults
	l.faults, l.inBurst = f.inDirection(l.dir), false
	if l.faults.Delay == old.Delay && l.faults.Jitter == old.Jitter && l.faults.Rate == old.Rate {
		return time.Time{}, false
	}
	deadline = now.Add(l.faults.Delay)
	if l.lastArrival.After(deadline) {
		l.lastArrival = deadline
	}
	l.busyUntil, l.departures, l.departed = time.Time{}, nil, 0
	return deadline, true
}

// A Decision is what a rule or the random numbers decided for one frame. The zero Decision is a
// frame without a fault.
type Decision struct {
	// Lost is why the frame does not arrive, or Arrives.
	Lost Loss
	// Twice is true if it arrives a second time, at the same moment.
	Twice bool
	// Late is true if it is delayed more, so that later frames may pass it.
	Late bool
	// Ruled is true if a rule returned Deliver(After). Then nothing else applies.
	Ruled bool
	After time.Duration
	// Flip, if not zero, is the bit that is flipped: byte Flip/8, bit Flip%8. (Bit zero is in the
	// Ethernet header, which is never changed.)
	Flip int
	// Jitter is added to the delay. It may be negative.
	Jitter time.Duration
}

// A Fate is what happens to one frame.
type Fate struct {
	Decision
	// At is when the frame arrives, never before now. It is zero for a lost frame.
	At time.Time
}

// Loss is why a frame does not arrive.
type Loss uint8

// The reasons.
const (
	Arrives     Loss = iota
	LostByRule       // a rule returned Drop
	LostByFault      // Faults.Drop
	LostInQueue      // the queue of Faults.Rate was full
)

func (l Loss) String() string { return [...]string{"arrives", "rule", "drop", "queue"}[l%4] }

// Fate decides what happens to one frame that is sent now. It does not change the frame. The caller
// flips the bit: see [Fate.Corrupt].
func (l *Link) Fate(packet []byte, now time.Time, rnd *rand.Rand) Fate {
	return l.Apply(l.decide(packet, now, rnd), packet, now)
}

// decide calls the rules, and then draws the standard faults.
func (l *Link) decide(packet []byte, now time.Time, rnd *rand.Rand) (d Decision) {
	switch v := l.rules.Verdict(packet, l.dir, now, rnd); {
	case v == Drop:
		return Decision{Lost: LostByRule}
	case v != Pass:
		after, _ := v.Delay()
		return Decision{Ruled: true, After: after}
	}
	f := &l.faults
	if l.drawLoss(rnd) {
		return Decision{Lost: LostByFault}
	}
	if chance(rnd, f.Corrupt) {
		d.Flip = pickBit(packet, rnd)
	}
	d.Twice = chance(rnd, f.Dup)
	if l.queueFull(now) {
		return Decision{Lost: LostInQueue}
	}
	if j := int64(f.Jitter); j > 0 {
		d.Jitter = time.Duration(rnd.Int64N(2*j+1) - j)
	}
	d.Late = chance(rnd, f.Reorder)
	return d
}

// Apply is Fate for a decision that was made before, for example in a run that is repeated. It
// calls no rules, draws no random numbers, and loses no frame because a queue is full. It applies
// the rate and the delay of the link, which every frame gets. A bit that may not be flipped in this
// frame stays unchanged.
func (l *Link) Apply(d Decision, packet []byte, now time.Time) Fate {
	switch {
	case d.Lost != Arrives:
		return Fate{Decision: d}
	case d.Ruled:
		return Fate{Decision: d, At: now.Add(max(d.After, 0))}
	}
	if d.Flip != 0 && !mayFlip(packet, d.Flip) {
		d.Flip = 0
	}
	sent := l.transmit(len(packet), now)
	fate := Fate{Decision: d, At: sent.Add(max(l.faults.Delay+d.Jitter, 0))}
	if d.Late {
		fate.At = fate.At.Add(reorderDelay)
		return fate
	}
	if fate.At.Before(l.lastArrival) {
		fate.At = l.lastArrival
	}
	l.lastArrival = fate.At
	return fate
}

// Corrupt flips the bit that was chosen, if any, and reports whether it did.
func (f Fate) Corrupt(packet []byte) bool {
	if f.Flip == 0 {
		return false
	}
	packet[f.Flip/8] ^= 1 << (f.Flip % 8)
	return true
}

// drawLoss decides whether a frame is lost by Drop. Bursts follow Gilbert's model. After a lost
// frame, the next one is lost with a probability that gives bursts of the configured length. After
// any other frame, a burst begins with a probability that gives the configured share of losses.
func (l *Link) drawLoss(rnd *rand.Rand) bool {
	f := &l.faults
	p := f.Drop
	if f.Burst > 1 && p < 1 {
		p /= f.Burst * (1 - p)
		if l.inBurst {
			p = 1 - 1/f.Burst
		}
	}
	l.inBurst = chance(rnd, p)
	return l.inBurst
}

func (l *Link) queueFull(now time.Time) bool {
	l.dequeueSent(now)
	return l.faults.Rate != 0 && len(l.departures)-l.departed >= l.faults.Queue
}

// dequeueSent removes from the queue the frames that have been sent. The rest is moved only when it
// is the smaller part. So there are fewer moves than frames sent, however long the queue is.
func (l *Link) dequeueSent(now time.Time) {
	for l.departed < len(l.departures) && !l.departures[l.departed].After(now) {
		l.departed++
	}
	if l.departed > len(l.departures)/2 {
		l.departures = slices.Delete(l.departures, 0, l.departed)
		l.departed = 0
	}
}

// transmit returns when a frame of n bytes has left the transmitter. That is a token bucket as deep
// as one frame: a frame keeps the transmitter busy for the time that its bytes take at the rate.
func (l *Link) transmit(n int, now time.Time) time.Time {
	if l.faults.Rate == 0 {
		return now
	}
	l.dequeueSent(now)
	if l.busyUntil.Before(now) {
		l.busyUntil = now
	}
	l.busyUntil = l.busyUntil.Add(time.Duration(float64(n) * 8 / float64(l.faults.Rate) * float64(time.Second)))
	l.departures = append(l.departures, l.busyUntil)
	return l.busyUntil
}

func chance(rnd *rand.Rand, p float64) bool { return p > 0 && rnd.Float64() < p }
