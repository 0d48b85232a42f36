package sched

import (
	"runtime"
	"sync/atomic"
	"time"
)

const (
	// yieldBudget is how long a yield may take on average. That is far more than goroutines need to
	// handle a few events, and far less than a time slice.
	yieldBudget = TimeSlice / 5
	// maxExcess is by how much yields may exceed their budget. It allows for the occasional yield during
	// which the operating system runs another process.
	maxExcess = 30 * time.Millisecond
	// pauseFactor is the length of a pause, as a multiple of the yield that has caused it.
	pauseFactor = 32
	// maxPause limits the pause after a yield during which the process was stopped.
	maxPause = 10 * time.Second
)

// A Yielder is runtime.Gosched for a loop that has more work, and yields only as an optimization.
//
// A yield puts the goroutine behind all runnable goroutines, and each of them may compute for a whole
// time slice. When yields are slow, a Yielder therefore pauses them, so that they take only a small
// share of the loop's time. The zero value is ready, and safe for concurrent use.
type Yielder struct {
	excess      atomic.Int64 // in ns; an update that concurrent calls lose does no harm
	pausedUntil atomic.Pointer[time.Time]
}

// Yield lets other goroutines run, unless that was slow recently.
func (y *Yielder) Yield() { y.call(runtime.Gosched) }

func (y *Yielder) call(yield func()) {
	begin := time.Now()
	if until := y.pausedUntil.Load(); until != nil && begin.Before(*until) {
		return
	}
	yield()
	took := time.Since(begin)
	excess := max(time.Duration(y.excess.Load())+took-yieldBudget, 0)
	y.excess.Store(int64(min(excess, maxExcess)))
	if excess > maxExcess {
		pause := min(pauseFactor*took, maxPause)
		y.pausedUntil.Store(new(begin.Add(took + pause)))
	}
}
