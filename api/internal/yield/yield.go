// Package yield calls runtime.Gosched for a goroutine that busy-polls, when other goroutines need
// that. It is for LibOS.Poll of package api.
//
// A yield costs a goroutine that is locked to its thread two thread switches, and helps no other
// goroutine while a P is idle. So the poller yields only if all Ps are busy.
package yield

import (
	"runtime"
	"runtime/metrics"
	"sync"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/hrtimer"
)

// A Policy holds the state of one polling loop. Its zero value is ready for use. It is not safe for
// concurrent use.
type Policy struct {
	checkAt time.Time // when the scheduler's state may be read again
	yielded time.Time
	samples []metrics.Sample
}

const (
	// checkInterval limits how often the scheduler's state is read, which takes the scheduler's lock.
	// Every running goroutine may be polling, so each waits one interval for each of them.
	checkInterval = 20 * time.Microsecond
	// yieldInterval is the longest time without a yield if no P is idle. Go's timers run only then.
	yieldInterval = time.Millisecond
)

// YieldIfDue may let other goroutines run. The caller holds mu, which is released during the yield.
// In virtual time every call yields, so that the machine's load cannot change the order of events.
func (y *Policy) YieldIfDue(now time.Time, mu sync.Locker) {
	if hrtimer.IsVirtual(now) || y.isDue(now) {
		mu.Unlock()
		runtime.Gosched()
		mu.Lock()
	}
}

// isDue reports whether the caller should yield now.
func (y *Policy) isDue(now time.Time) bool {
	if now.Before(y.checkAt) {
		return false
	}
	return y.decide(now, y.readScheduler())
}

// A schedulerState counts the Ps and the goroutines of the process.
type schedulerState struct{ procs, running, runnable uint64 }

// decide is isDue for a state that was just read.
func (y *Policy) decide(now time.Time, s schedulerState) bool {
	y.checkAt = now.Add(min(time.Duration(s.running)*checkInterval, yieldInterval))
	hasIdleP, hasRunnable := s.running < s.procs, s.runnable > 0
	if hasIdleP || (!hasRunnable && now.Sub(y.yielded) < yieldInterval) {
		return false
	}
	y.yielded = now
	if hasRunnable {
		y.checkAt = time.Time{} // the next poll checks again
	}
	return true
}

func (y *Policy) readScheduler() schedulerState {
	if y.samples == nil {
		y.samples = []metrics.Sample{
			{Name: "/sched/gomaxprocs:threads"},
			{Name: "/sched/goroutines/running:goroutines"},
			{Name: "/sched/goroutines/runnable:goroutines"},
		}
	}
	metrics.Read(y.samples)
	return schedulerState{y.samples[0].Value.Uint64(), y.samples[1].Value.Uint64(), y.samples[2].Value.Uint64()}
}
