package congestion

import (
	"math/bits"
	"time"
)

// bbr is BBR version 1 (draft-cardwell-iccrg-bbr-congestion-control-00), the version that Linux has. It estimates the
// bottleneck's bandwidth and the round trip without a queue, and paces at that bandwidth. Their product, the BDP, is
// what the path holds. The window is twice that, so it limits only a sender whose estimate is wrong.
//
// Two parts are from version 3 (draft-ietf-ccwg-bbr): the allowance for aggregated acknowledgements, and a bound on
// the window after heavy loss. That bound is simpler here. It replaces packet conservation, which holds a sender back
// in every other round if a long path loses 1 % at random.
//
// Unlike a kernel, a process may be off the CPU for many milliseconds. BBR would measure the rate that its late pacer
// has reached, pace at that rate, and so spiral down. So the pacer may catch up on all that it has missed in such a pause.
type bbr struct {
	state    bbrState
	phase    uint8 // of probeBW: an index of phaseGains
	filled   bool  // startup has found the bandwidth
	resumed  bool  // the next round-trip sample is of a segment that met no queue of ours
	drained  bool  // probeRTT has reached its window
	stalls   uint8 // rounds of startup since the bandwidth grew by a quarter
	rounds   uint8 // since the filters aged
	seed     uint32
	prior    int32 // the window before a timeout or probeRTT, or 0
	headroom int32 // how far the window may exceed what pacing needs; see bound
	lost     int64 // bytes, in this round
	since    int64 // when the phase began, or probeRTT reached its window

	bandwidth maxFilter // bytes a second
	milestone int64     // the bandwidth when stalls was 0
	minRTT    time.Duration
	minRTTAt  int64

	aggregated maxFilter // bytes that were acknowledged ahead of the bandwidth: extra_acked
	ahead      int64     // the same, at the last acknowledgement
	aheadAt    int64
}

type bbrState uint8

const (
	startup  bbrState = iota // doubles the rate in each round
	drain                    // empties the queue that startup has made
	probeBW                  // cycles through phaseGains
	probeRTT                 // keeps little in flight, to see the round trip without a queue
)

// Gains are in percent.
const (
	startupGain = 289 // 2/ln 2
	drainGain   = 35  // its inverse
	probeGain   = 125
	windowGain  = 200
)

// phaseGains are the pacing gains of probeBW: it tries a higher rate, drains the queue that this made, and cruises.
var phaseGains = [8]int64{probeGain, 75, 100, 100, 100, 100, 100, 100}

const (
	minRTTLife   = 10 * time.Second
	probeRTTTime = 200 * time.Millisecond
	minSegments  = 4        // of the window: enough for a peer that delays acknowledgements
	maxPacket    = 64 << 10 // of the sender, with segmentation offload
	maxRate      = 1 << 35  // bytes a second: 275 Gbit/s
)

// maxPause is the longest pause, of the ACKs or of the sender, that the window and the pacer make up for.
// It is also the default period of Linux's CPU quota.
const maxPause = 100 * time.Millisecond

// A maxFilter holds the largest sample of the present period and of the one before.
type maxFilter [2]int64

func (f *maxFilter) add(n int64) { f[0] = max(f[0], n) }
func (f *maxFilter) age()        { *f = maxFilter{0, f[0]} }
func (f *maxFilter) max() int64  { return max(f[0], f[1]) }

func newBBR(p *Path, seed uint32, now int64) *bbr {
	b := &bbr{seed: seed, headroom: maxWindow, minRTT: p.MinRTT, minRTTAt: now, aheadAt: now}
	p.CatchUp = maxPause
	b.pace(p)
	return b
}

func (b *bbr) Acked(p *Path, a Ack) {
	if a.RTT != 0 && a.RTT < time.Microsecond {
		a.Rate = maxRate // a simulation without delay: no time passes in which a rate could be measured
	}
	b.lost += int64(a.Lost)
	newRTT, limited := b.sampleRTT(p, a), windowLimited(p)
	// If the program or probeRTT has limited a sample, it is only a lower bound.
	exact := a.Rate != 0 && !a.AppLimited && b.state != probeRTT
	if !exact && !limited && !newRTT && b.lost == 0 && b.state != probeRTT && a.Rate <= b.bandwidth.max() {
		return
	}
	if a.NewRound {
		b.bound(p)
	}
	b.sampleRate(a, exact)
	b.sampleAggregation(p, a)
	b.advance(p, a)

	w, target := int64(p.Window), b.target(p)
	if b.state == startup {
		target = max(target, min(w, p.segments(InitialWindow))) // the first samples are too low
	}
	if limited {
		w += int64(a.Delivered)
	}
	p.setWindow(min(w, target))
	b.pace(p)
}

// sampleRTT begins probeRTT if minRTT is too old. It reports whether minRTT has changed.
func (b *bbr) sampleRTT(p *Path, a Ack) bool {
	if a.RTT == 0 {
		return false
	}
	resumed, expired := b.resumed, time.Duration(a.Now-b.minRTTAt) > minRTTLife
	b.resumed = false
	if a.RTT >= b.minRTT && b.minRTT != 0 && !expired {
		return false
	}
	b.minRTT, b.minRTTAt = a.RTT, a.Now
	// A queue of less than a packet's time is not worth draining.
	if expired && !resumed && a.RTT >= timerSlack && b.state != probeRTT {
		b.state, b.drained, b.prior = probeRTT, false, max(b.prior, int32(p.Window))
	}
	return true
}

// sampleRate keeps the highest rate of the last one to two cycles, and detects that it has stopped growing.
func (b *bbr) sampleRate(a Ack, exact bool) {
	round := a.NewRound && exact
	if round {
		if b.rounds++; int(b.rounds) == len(phaseGains) {
			b.rounds = 0
			b.bandwidth.age()
			b.aggregated.age()
		}
	}
	b.bandwidth.add(min(a.Rate, maxRate))
	if round && !b.filled {
		if bw := b.bandwidth.max(); bw >= b.milestone*5/4 {
			b.milestone, b.stalls = bw, 0
		} else {
			b.stalls++
			b.filled = b.stalls == 3
		}
	}
}

// sampleAggregation measures how far acknowledgements run ahead of the bandwidth. They pause for as long,
// and the window must last through the pause.
func (b *bbr) sampleAggregation(p *Path, a Ack) {
	b.ahead = max(b.ahead-b.bytesIn(time.Duration(a.Now-b.aheadAt)), 0) + int64(a.Delivered)
	b.ahead, b.aheadAt = min(b.ahead, int64(p.Window)), a.Now
	b.aggregated.add(b.ahead)
}

// bound ends a round. The window beyond what is needed may be more than a short queue holds, so it shrinks
// after a round with heavy loss, and grows back slowly. Loss never lowers the rate.
func (b *bbr) bound(p *Path) {
	w, needed := int64(p.Window), b.needed()
	if b.lost > max(int64(p.Peak)/16, p.segments(2)) {
		b.headroom = int32(max(min(w, int64(p.Peak))*7/10-needed, 0))
	} else if h := int64(b.headroom); h < w {
		b.headroom = int32(min(h+int64(p.MSS)+w/32, maxWindow))
	}
	b.lost = 0
}

// advance moves to the next state or phase, if its time has come.
func (b *bbr) advance(p *Path, a Ack) {
	inFlight, elapsed := int64(p.InFlight), time.Duration(a.Now-b.since)
	switch b.state {
	case startup:
		if b.filled {
			b.state = drain
		}
	case drain:
		if p.Rate == 0 || inFlight <= b.bdp(100)+b.packet(p) {
			b.cruise(a.Now)
		}
	case probeBW:
		over := elapsed > max(b.minRTT, timerSlack)
		switch gain := phaseGains[b.phase]; {
		case gain > 100:
			over = over && (b.lost > 0 || inFlight+int64(a.Delivered) >= b.bdp(gain)+b.packet(p))
		case gain < 100:
			over = over || inFlight <= b.bdp(100)
		}
		if over {
			b.phase, b.since = (b.phase+1)%uint8(len(phaseGains)), a.Now
		}
	case probeRTT:
		if !b.drained {
			b.drained, b.since = inFlight <= b.target(p), a.Now
		} else if a.NewRound && elapsed > probeRTTTime {
			b.endProbeRTT(p, a.Now)
		}
	}
}

// cruise begins probeBW, in a random phase so that flows do not probe together. There is no queue to drain yet.
func (b *bbr) cruise(now int64) {
	b.state, b.since = probeBW, now
	b.phase = uint8((2 + b.seed%7) % uint32(len(phaseGains)))
	b.seed = b.seed*1664525 + 1013904223 // a linear congruential generator
}

func (b *bbr) endProbeRTT(p *Path, now int64) {
	b.state, b.minRTTAt = startup, now
	if b.filled {
		b.cruise(now)
	}
	b.restore(p)
}

func (b *bbr) restore(p *Path) { p.Window, b.prior = max(p.Window, int(b.prior)), 0 }

// bytesIn returns what the bottleneck carries in the time d.
func (b *bbr) bytesIn(d time.Duration) int64 {
	hi, lo := bits.Mul64(uint64(b.bandwidth.max()), uint64(min(max(d, 0), time.Hour)))
	n, _ := bits.Div64(hi, lo, uint64(time.Second))
	return int64(n)
}

func (b *bbr) bdp(gain int64) int64 { return b.bytesIn(b.minRTT) * gain / 100 }

// packet returns how much the sender sends at once: the send quantum.
func (b *bbr) packet(p *Path) int64 { return max(min(b.bytesIn(timerSlack), maxPacket), p.segments(2)) }

// inFlight returns the bytes in flight at a gain, up to the end of a pause between aggregated acknowledgements.
func (b *bbr) inFlight(gain int64) int64 {
	return b.bdp(gain) + min(b.aggregated.max(), b.bytesIn(maxPause))
}

// needed returns the bytes in flight at the highest rate of this state. A smaller window would lower the measured bandwidth.
func (b *bbr) needed() int64 {
	if b.state == startup {
		return b.inFlight(startupGain)
	}
	return b.inFlight(probeGain)
}

// target returns the window that the estimates call for.
func (b *bbr) target(p *Path) int64 {
	least, needed := p.segments(minSegments), b.needed()
	if b.state == probeRTT {
		return least // a part of the BDP would not drain the queue if minRTT includes that queue
	}
	// A packet each may wait at the sender, at the receiver and for a timer.
	w := max(b.inFlight(windowGain), needed) + 3*b.packet(p)
	return max(min(w, needed+int64(b.headroom)), least)
}

func (b *bbr) pace(p *Path) {
	rate, gain := b.bandwidth.max(), int64(100)
	switch b.state {
	case startup:
		gain = startupGain
		rtt := b.minRTT
		if rtt == 0 {
			rtt = p.SRTT
		}
		if rtt != 0 { // the first samples are too low
			rate = max(rate, p.segments(InitialWindow)*int64(time.Second)/int64(rtt))
		}
	case drain:
		gain = drainGain
	case probeBW:
		gain = phaseGains[b.phase]
	}
	if b.minRTT < timerSlack && rate >= maxPacket*int64(time.Second/timerSlack) {
		p.Rate = 0 // acknowledgements are a finer clock than the timers, and packets are at their largest
		return
	}
	p.Rate = rate * gain / 101 // 1 % less, so that a queue shrinks
}

func (b *bbr) Changed(p *Path, e Event, now int64) {
	switch e {
	case Timeout:
		b.prior, p.Window = max(b.prior, int32(p.Window)), p.MSS
		b.milestone = 0 // the rounds of the recovery show nothing about the bandwidth
	case Undone:
		b.headroom, b.lost = maxWindow, 0
		fallthrough
	case Recovered:
		if b.state != probeRTT {
			b.restore(p)
		}
	}
}

// Resumed keeps the window, because pacing prevents a burst.
func (b *bbr) Resumed(p *Path, idle time.Duration, now int64) {
	b.resumed = true
	if b.state == probeRTT && idle > probeRTTTime {
		b.endProbeRTT(p, now)
		b.pace(p)
	}
}

func (b *bbr) Phase() string {
	return [...]string{startup: "startup", drain: "drain", probeBW: "probe-bw", probeRTT: "probe-rtt"}[b.state]
}
