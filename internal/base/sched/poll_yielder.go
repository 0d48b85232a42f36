package sched

import (
	"runtime"
	"sync"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/hrtimer"
)

// A PollYielder is runtime.Gosched for a call that the program repeats to busy-poll. A yield costs a
// goroutine that is locked to its thread two thread switches, and helps no other goroutine while a P
// is idle. So it yields only if all Ps are busy. The zero value is ready for one goroutine at a time.
type PollYielder struct {
	checkAt time.Time // when the load may be read again
	yielded time.Time
	reader  *loadReader
}

const (
	// checkInterval limits how often the load is read, which takes the scheduler's lock.
	// Every running goroutine may be polling, so each waits one interval for each of them.
	checkInterval = 20 * time.Microsecond
	// yieldInterval is the longest time without a yield if no P is idle. Go runs a busy P's
	// timers only between two goroutines, so they may be waiting for that yield.
	yieldInterval = time.Millisecond
)

// YieldIfDue may let other goroutines run. The caller holds mu, which is released during the yield.
// In virtual time every call yields, so that the machine's load cannot change the order of events.
func (y *PollYielder) YieldIfDue(now time.Time, mu sync.Locker) {
	if hrtimer.IsVirtual(now) || y.isDue(now) {
		mu.Unlock()
		runtime.Gosched()
		mu.Lock()
	}
}

// isDue reports whether the caller should yield now.
func (y *PollYielder) isDue(now time.Time) bool {
	if now.Before(y.checkAt) {
		return false
	}
	if y.reader == nil {
		y.reader = new(loadReader)
	}
	return y.decide(now, y.reader.read())
}

// decide is isDue for a load that was just read.
func (y *PollYielder) decide(now time.Time, s load) bool {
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
