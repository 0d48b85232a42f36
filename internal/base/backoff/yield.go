package backoff

import (
	"runtime"
	"sync/atomic"
	"time"
)

const (
	// slowYield is far more than goroutines need to handle a few events, and far less than Go's time
	// slice of 10 ms.
	slowYield = time.Millisecond
	// pauseFactor is how many times as long as a slow yield the pause after it lasts.
	pauseFactor = 32
	// maxPause limits the pause after a yield during which the process was stopped.
	maxPause = 10 * time.Second
)

// A Yielder is runtime.Gosched for a loop that has more work, and yields only as an optimization.
//
// A yield puts the goroutine behind all runnable goroutines, and each of them may compute for a whole
// time slice. After a slow yield, a Yielder therefore does nothing for a while, so that slow yields take
// only a small share of the loop's time. The zero value is ready, and safe for concurrent use.
type Yielder struct {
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
	if took := time.Since(begin); took >= slowYield {
		y.pausedUntil.Store(new(begin.Add(took + min(pauseFactor*took, maxPause))))
	}
}
