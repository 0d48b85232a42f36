package loop

import "time"

const (
	// sampleEvery is how many holds of the lock share one measurement, so that few calls read the clock
	// a second time. It is prime, because programs repeat short sequences of calls.
	sampleEvery = 31

	// A core is saturated if it was busy for saturatedPercent of a period of at least saturationPeriod.
	// Beyond that share, most calls find the lock taken.
	saturatedPercent = 75
	saturationPeriod = int64(10 * time.Second)
)

// usage estimates for how long the lock is held, from a sample of the holds that have frozen the clock.
// Times are in ns of the clock. The lock guards all fields, but busy may be read without it.
type usage struct {
	unsampled int         // the number of holds since the last sample
	busy      atomicInt64 // the estimated sum of all holds
	period    period
	saturated func() // see Config.Saturated; nil once it was called
}

// A period is the time over which saturation is judged.
type period struct {
	start   int64
	busy    int64
	samples int
	frames  int // the number of received frames
}

// Busy returns an estimate of the time that the core has spent in turns and in direct calls. It is zero
// in a simulation, and if the clock is never frozen.
func (l *Loop) Busy() time.Duration { return time.Duration(l.usage.busy.Load()) }

// release unfreezes the clock and releases the lock. It returns the result of Clock.Unfreeze.
func (l *Loop) release() (frozen int64) {
	frozen = l.clock.Unfreeze()
	if frozen != 0 {
		l.usage.unsampled++
		if l.usage.unsampled >= sampleEvery && l.clock.IsReal() {
			l.usage.sample(frozen, l.clock.Nanos())
		}
	}
	l.mu.Unlock()
	return frozen
}

// sample records a hold of the lock that stands for sampleEvery holds.
func (u *usage) sample(begin, end int64) {
	p := &u.period
	held := (end - begin) * sampleEvery
	u.unsampled = 0
	u.busy.Add(held)
	p.busy += held
	p.samples++
	length := end - p.start
	if length < saturationPeriod {
		return
	}
	// A busy-polling core is in a turn most of the time, even if hardly any turn receives a frame. And a
	// few samples may be long only because the process was stopped.
	hasTraffic := p.frames >= p.samples && p.samples >= 100
	if u.saturated != nil && hasTraffic && p.busy >= length/100*saturatedPercent {
		u.saturated()
		u.saturated = nil
	}
	*p = period{start: end}
}
