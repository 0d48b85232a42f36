package api

import (
	"runtime"
	"runtime/metrics"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/hrtimer"
)

// Poll is like [LibOS.WaitNext], but never blocks, and may return 0. If the completion queue is
// empty and the transport is a [Turner], Poll runs one iteration of the transport's event loop and
// checks again. A program that busy-polls on a dedicated CPU therefore needs only a loop around
// Poll. If the queue is still empty and other goroutines find no CPU, Poll yields to them before it
// returns. While GOMAXPROCS leaves a CPU idle it does not yield, so a locked thread keeps running.
//
// Poll does not report that the LibOS has exited, and cannot poll a single token. For those cases,
// call [LibOS.WaitNext] or [LibOS.Wait] with a canceled context.
func (l *LibOS) Poll(out []Completion) int {
	l.mu.Lock()
	defer l.unlockAndSend()
	l.keepTime()
	if l.completionQueue.n == 0 && l.turner != nil && !l.closed {
		near := l.near.lib
		l.mu.Unlock()
		near.turner.Turn()
		l.mu.Lock()
	}
	if l.completionQueue.n == 0 {
		l.idle()
	}
	n := l.takeReady(out)
	l.load.found(n)
	return n
}

// idle does the work that a polling goroutine would keep the runtime from doing. l.mu is held, and
// may be released meanwhile.
func (l *LibOS) idle() {
	now := time.Now()
	if _, isGoTimer := l.timers.(realTime); isGoTimer && l.agenda.isDue(now) {
		l.mu.Unlock()
		l.ring()
		l.mu.Lock()
	} else if hrtimer.IsVirtual(now) || l.yields.isDue(now) {
		l.mu.Unlock()
		runtime.Gosched()
		l.mu.Lock()
	}
}

// A yieldPolicy decides when Poll yields. A yield costs a goroutine that is locked to its thread two
// thread switches, and helps no other goroutine while a P is idle.
type yieldPolicy struct {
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

// isDue reports whether the caller should yield now.
func (y *yieldPolicy) isDue(now time.Time) bool {
	if now.Before(y.checkAt) {
		return false
	}
	return y.decide(now, y.readScheduler())
}

// A schedulerState counts the Ps and the goroutines of the process.
type schedulerState struct{ procs, running, runnable uint64 }

// decide is isDue for a state that was just read.
func (y *yieldPolicy) decide(now time.Time, s schedulerState) bool {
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

func (y *yieldPolicy) readScheduler() schedulerState {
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
