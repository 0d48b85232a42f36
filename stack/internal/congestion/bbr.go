package congestion

import (
	"math/bits"
	"time"
)

// bbr implements BBR version 1 (draft-cardwell-iccrg-bbr-congestion-control-00), the version in
// Linux. It estimates the bottleneck bandwidth and the minimum RTT, and paces at that bandwidth.
// The product of the two estimates is the BDP, the amount of data that the path holds. The window
// is twice the BDP, so it limits the sender only when an estimate is wrong.
//
// Two parts come from version 3 (draft-ietf-ccwg-bbr): the allowance for ACK aggregation, and a
// simplified bound on the window after heavy loss. The bound replaces packet conservation, which
// holds a sender back in every other round on a long path with 1 % of random loss.
//
// Unlike a kernel, a process may be off the CPU for many milliseconds. BBR would measure the
// reduced rate, pace at that rate, and so spiral down. To prevent this, the pacer may catch up on
// everything that it missed during such a pause.
type bbr struct {
	state    bbrState
	phase    uint8  // current phase of probeBW, as an index into phaseGains
	filled   bool   // startup has found the bandwidth
	resumed  bool   // the next RTT sample follows an idle period, so it includes no queue of ours
	drained  bool   // in probeRTT, the bytes in flight have fallen to the target window
	stalls   uint8  // rounds of startup since the bandwidth last grew by a quarter
	rounds   uint8  // rounds since the filters were last aged
	seed     uint32 // state of the random number generator
	prior    int32  // the window before a timeout or probeRTT, or 0
	headroom int32  // bytes by which the window may exceed what pacing needs; see bound
	lost     int64  // bytes lost in the current round
	since    int64  // when the phase began, or when probeRTT had drained the queue

	bandwidth maxFilter // bottleneck bandwidth, in bytes per second
	milestone int64     // the bandwidth when stalls was last reset
	minRTT    time.Duration
	minRTTAt  int64 // when minRTT was measured

	aggregated maxFilter // bytes acknowledged beyond what the bandwidth predicts (extra_acked)
	ahead      int64     // the latest sample of aggregated
	aheadAt    int64     // when that sample was taken
}

type bbrState uint8

const (
	startup  bbrState = iota // doubles the rate in each round
	drain                    // empties the queue that startup has built
	probeBW                  // cycles through phaseGains
	probeRTT                 // keeps little in flight, to measure the RTT without a queue
)

// Gains are in percent.
const (
	startupGain = 289 // 2/ln 2
	drainGain   = 35  // the inverse of startupGain
	probeGain   = 125
	windowGain  = 200
)

// phaseGains are the pacing gains of probeBW. It probes for a higher rate, drains the resulting
// queue, and then cruises.
var phaseGains = [8]int64{probeGain, 75, 100, 100, 100, 100, 100, 100}

const (
	minRTTLife   = 10 * time.Second
	probeRTTTime = 200 * time.Millisecond
	minSegments  = 4        // smallest window; enough for a peer that delays ACKs
	maxPacket    = 64 << 10 // largest GSO packet of the sender, in bytes
	maxRate      = 1 << 35  // in bytes per second (275 Gbit/s)
)

// maxPause is the longest pause of the ACKs or of the sender for which the window and the pacer
// compensate. It equals the default period of Linux's CPU quota.
const maxPause = 100 * time.Millisecond

// A maxFilter holds the largest samples of the current period and of the previous period.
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
		// In a simulation without delay, no time passes in which a rate could be measured.
		a.Rate = maxRate
	}
	b.lost += int64(a.Lost)
	newRTT := b.sampleRTT(p, a)
	limited := windowLimited(p)
	// A rate sample that the application or probeRTT has limited is only a lower bound.
	exact := a.Rate != 0 && !a.AppLimited && b.state != probeRTT
	sameEstimates := !exact && !newRTT && b.lost == 0 && a.Rate <= b.bandwidth.max()
	if sameEstimates && !limited && b.state != probeRTT {
		return
	}
	if a.NewRound {
		b.bound(p)
	}
	b.sampleRate(a, exact)
	b.sampleAggregation(p, a)
	b.advance(p, a)

	w := int64(p.Window)
	target := b.target(p)
	if b.state == startup {
		target = max(target, min(w, p.segments(InitialWindow))) // the first samples are too low
	}
	if limited {
		w += int64(a.Delivered)
	}
	p.setWindow(min(w, target))
	b.pace(p)
}

// sampleRTT updates minRTT from an ACK, and reports whether it has done so. It enters probeRTT if
// minRTT had expired.
func (b *bbr) sampleRTT(p *Path, a Ack) bool {
	if a.RTT == 0 {
		return false
	}
	resumed := b.resumed
	expired := time.Duration(a.Now-b.minRTTAt) > minRTTLife
	b.resumed = false
	if a.RTT >= b.minRTT && b.minRTT != 0 && !expired {
		return false
	}
	b.minRTT, b.minRTTAt = a.RTT, a.Now
	// A queue that is shorter than one send quantum is not worth draining.
	if expired && !resumed && a.RTT >= timerSlack && b.state != probeRTT {
		b.state = probeRTT
		b.drained = false
		b.prior = max(b.prior, int32(p.Window))
	}
	return true
}

// sampleRate updates the bandwidth, which is the highest delivery rate of the last one or two gain
// cycles. During startup, it also detects that the bandwidth has stopped growing.
func (b *bbr) sampleRate(a Ack, exact bool) {
	round := a.NewRound && exact
	if round {
		b.rounds++
		if int(b.rounds) == len(phaseGains) {
			b.rounds = 0
			b.bandwidth.age()
			b.aggregated.age()
		}
	}
	b.bandwidth.add(min(a.Rate, maxRate))
	if round && !b.filled {
		if bw := b.bandwidth.max(); bw >= b.milestone*5/4 {
			b.milestone = bw
			b.stalls = 0
		} else {
			b.stalls++
			b.filled = b.stalls == 3
		}
	}
}

// sampleAggregation measures how far the ACKs run ahead of the bandwidth. A burst of aggregated
// ACKs is followed by a corresponding pause, and the window must last through that pause.
func (b *bbr) sampleAggregation(p *Path, a Ack) {
	b.ahead = max(b.ahead-b.bytesIn(time.Duration(a.Now-b.aheadAt)), 0) + int64(a.Delivered)
	b.ahead = min(b.ahead, int64(p.Window))
	b.aheadAt = a.Now
	b.aggregated.add(b.ahead)
}

// bound adjusts the headroom at the end of a round. The headroom may be more than a shallow queue
// holds, so it shrinks after a round with heavy loss, and grows back slowly. Loss never lowers the
// pacing rate.
func (b *bbr) bound(p *Path) {
	w := int64(p.Window)
	needed := b.needed()
	if b.lost > max(int64(p.Peak)/16, p.segments(2)) {
		b.headroom = int32(max(min(w, int64(p.Peak))*7/10-needed, 0))
	} else if h := int64(b.headroom); h < w {
		b.headroom = int32(min(h+int64(p.MSS)+w/32, maxWindow))
	}
	b.lost = 0
}

// advance moves to the next state or phase if the current one is complete.
func (b *bbr) advance(p *Path, a Ack) {
	inFlight := int64(p.InFlight)
	elapsed := time.Duration(a.Now - b.since)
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
			b.phase = (b.phase + 1) % uint8(len(phaseGains))
			b.since = a.Now
		}
	case probeRTT:
		if !b.drained {
			b.drained = inFlight <= b.target(p)
			b.since = a.Now
		} else if a.NewRound && elapsed > probeRTTTime {
			b.endProbeRTT(p, a.Now)
		}
	}
}

// cruise enters probeBW. It starts in a random phase, so that flows do not probe at the same time,
// but never in the draining phase, because there is no queue to drain yet.
func (b *bbr) cruise(now int64) {
	b.state = probeBW
	b.since = now
	b.phase = uint8((2 + b.seed%7) % uint32(len(phaseGains)))
	b.seed = b.seed*1664525 + 1013904223 // a linear congruential generator
}

func (b *bbr) endProbeRTT(p *Path, now int64) {
	b.state = startup
	b.minRTTAt = now
	if b.filled {
		b.cruise(now)
	}
	b.restore(p)
}

// restore raises the window to its value before the last timeout or probeRTT.
func (b *bbr) restore(p *Path) {
	p.Window = max(p.Window, int(b.prior))
	b.prior = 0
}

// bytesIn returns how many bytes the bottleneck carries in the time d.
func (b *bbr) bytesIn(d time.Duration) int64 {
	hi, lo := bits.Mul64(uint64(b.bandwidth.max()), uint64(min(max(d, 0), time.Hour)))
	n, _ := bits.Div64(hi, lo, uint64(time.Second))
	return int64(n)
}

// bdp returns the bandwidth-delay product in bytes, multiplied by gain.
func (b *bbr) bdp(gain int64) int64 { return b.bytesIn(b.minRTT) * gain / 100 }

// packet returns the send quantum, which is the number of bytes that the sender sends at once.
func (b *bbr) packet(p *Path) int64 {
	return max(min(b.bytesIn(timerSlack), maxPacket), p.segments(2))
}

// inFlight returns how many bytes are in flight at the given gain, including the bytes that are
// sent during a pause between aggregated ACKs.
func (b *bbr) inFlight(gain int64) int64 {
	return b.bdp(gain) + min(b.aggregated.max(), b.bytesIn(maxPause))
}

// needed returns how many bytes are in flight at the highest pacing rate of the current state. A
// smaller window would lower the measured bandwidth.
func (b *bbr) needed() int64 {
	if b.state == startup {
		return b.inFlight(startupGain)
	}
	return b.inFlight(probeGain)
}

// target returns the window that the estimates call for.
func (b *bbr) target(p *Path) int64 {
	least := p.segments(minSegments)
	needed := b.needed()
	if b.state == probeRTT {
		// A fraction of the BDP would not drain the queue if minRTT includes that queue.
		return least
	}
	// Allow for three more packets: one queued at the sender, one queued at the receiver, and one
	// that waits for a timer.
	w := max(b.inFlight(windowGain), needed) + 3*b.packet(p)
	return max(min(w, needed+int64(b.headroom)), least)
}

// pace sets the pacing rate for the current state.
func (b *bbr) pace(p *Path) {
	rate := b.bandwidth.max()
	gain := int64(100)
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
		// Pacing would not help: ACKs are a finer clock than the timers, and packets already have
		// their maximum size.
		p.Rate = 0
		return
	}
	p.Rate = rate * gain / 101 // 1 % less, so that a queue shrinks
}

func (b *bbr) Changed(p *Path, e Event, now int64) {
	switch e {
	case Timeout:
		b.prior = max(b.prior, int32(p.Window))
		p.Window = p.MSS
		b.milestone = 0 // the rounds of the recovery show nothing about the bandwidth
	case Undone:
		b.headroom = maxWindow
		b.lost = 0
		fallthrough
	case Recovered:
		if b.state != probeRTT {
			b.restore(p)
		}
	}
}

// Resumed leaves the window unchanged after an idle period, because pacing prevents a burst.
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
