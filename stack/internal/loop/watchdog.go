package loop

import (
	"runtime/metrics"
	"time"
)

const (
	// watchdogDelay is the time from a turn to the watchdog's first check. It is Go's longest time
	// slice. At partial load each check is one more wake-up.
	watchdogDelay = 20 * time.Millisecond
	// maxRunnable is the number of runnable goroutines up to which the watchdog completes reads.
	maxRunnable = 4 * RoundReads
)

// watchdogIntervals are the times from one check to the next. Go runs timers only between two goroutines,
// so the first timer fires after a time slice if all goroutines compute. If a timer of the program fires
// at the same time, the check may end up in the run queue. The other timers take over in that case.
var watchdogIntervals = [...]time.Duration{2 * time.Millisecond, 30 * time.Millisecond, 60 * time.Millisecond, 120 * time.Millisecond}

// A watchdog runs the stack while the program keeps all CPUs busy. A leader that a device wakes waits
// behind all runnable goroutines, for a time slice each, but a goroutine that a timer starts runs next.
//
// Each turn that receives arms the watchdog. It stops as soon as no goroutine waits for a CPU, so an idle
// process does not wake up.
//
// The first packet therefore still waits if the program becomes busy while its host is idle. A
// goroutine that is preempted while it holds the lock also stops the core.
type watchdog struct {
	timers []*time.Timer // one for each interval; nil without a real device, as in a testing/synctest bubble
	armed  atomicBool    // a check will follow
}

func (w *watchdog) init(check func()) {
	for range watchdogIntervals {
		t := time.AfterFunc(time.Hour, check)
		t.Stop()
		w.timers = append(w.timers, t)
	}
}

// arm starts the watchdog unless it is running.
func (w *watchdog) arm() {
	if w.timers != nil && !w.armed.Load() {
		w.armed.Store(true)
		w.timers[0].Reset(watchdogDelay)
	}
}

// stop cancels the next checks. A concurrent check or arm may cause one more.
func (w *watchdog) stop() {
	for _, t := range w.timers {
		t.Stop()
	}
	w.armed.Store(false)
}

// checkDevices is the watchdog's check, while so many goroutines are runnable.
func (l *Loop) checkDevices(runnable int64) {
	if runnable == 0 || l.closed.Load() {
		l.watchdog.stop()
		return
	}
	for i, t := range l.watchdog.timers {
		t.Reset(watchdogIntervals[i])
	}
	l.receiveIfNeglected(runnable)
}

// runnableGoroutines returns how many goroutines of the process wait for a CPU.
func runnableGoroutines() int64 {
	sample := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	metrics.Read(sample)
	return int64(sample[0].Value.Uint64())
}

// receiveIfNeglected runs the turn for which the leader gets no CPU, while so many goroutines are runnable.
// The turn completes at most the reads of one round. Go runs only 61 goroutines between two time slices of one that
// computes, so more readers would keep the run queue full, and the poller at its end.
func (l *Loop) receiveIfNeglected(runnable int64) {
	if !l.devicesAreNeglected() {
		return
	}
	l.setReadQuota(min(max(maxRunnable-runnable, 0), RoundReads))
	l.Request(Receive)
	l.RunPending()
}
