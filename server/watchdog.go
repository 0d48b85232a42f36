package server

import (
	"sync/atomic"
	"time"
)

// maxBatchTime is how long a batch of completions may take without a warning. A batch that takes
// twice as long always causes one.
const maxBatchTime = 50 * time.Millisecond

// A watchdog notices a loop that is stuck in a batch, even if the batch never ends. The loop does
// not read the clock for it, and an idle loop has no timer.
type watchdog struct {
	steps atomic.Uint64 // odd during a batch
	seen  atomic.Uint64 // steps at the last check
	isSet atomic.Bool
	timer *time.Timer
}

// start must be called first. warn is called on another goroutine.
func (w *watchdog) start(warn func()) {
	w.timer = time.AfterFunc(time.Hour, func() { w.check(warn) })
	w.timer.Stop()
}

func (w *watchdog) stop() {
	w.steps.Store(0)
	w.timer.Stop()
}

// begin begins a batch.
func (w *watchdog) begin() {
	w.steps.Add(1)
	if !w.isSet.Load() {
		w.set()
	}
}

// end ends a batch.
func (w *watchdog) end() { w.steps.Add(1) }

func (w *watchdog) set() {
	if !w.isSet.Swap(true) {
		w.timer.Reset(maxBatchTime)
	}
}

func (w *watchdog) check(warn func()) {
	w.isSet.Store(false)
	steps := w.steps.Load()
	if steps%2 == 0 {
		return // the next batch sets the timer again
	}
	if w.seen.Swap(steps) == steps {
		warn()
	}
	w.set()
}
