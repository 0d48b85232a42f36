package loop

import (
	"runtime"
	"runtime/metrics"
	"sync/atomic"

	gvsync "gvisor.dev/gvisor/pkg/sync"
)

// A goScheduler holds the calls by which a loop lets other goroutines run. Tests replace them.
//
// Each P has a local run queue for the goroutines that it wakes. Preempted goroutines and the
// readers of kernel sockets wait in the global run queue. While a local queue is not empty, Go takes
// only every 61st goroutine from the global queue.
type goScheduler struct {
	runOthers      func(global bool)
	awaitCollector func()
	addSpacers     func()
}

// newGoScheduler returns the real calls, unless [Config.Yield] is set.
func newGoScheduler(yield func(global bool)) goScheduler {
	if yield != nil {
		return goScheduler{yield, func() {}, func() {}}
	}
	return goScheduler{yieldToScheduler, awaitCollector, addSpacers}
}

// yieldToScheduler moves the caller to the end of Go's global run queue, or of its P's run queue.
func yieldToScheduler(global bool) {
	if global {
		runtime.Gosched()
	} else {
		gvsync.Goyield()
	}
}

// runnableGoroutines returns about how many goroutines wait for a CPU, other than spacers.
func runnableGoroutines() int64 {
	sample := []metrics.Sample{{Name: "/sched/goroutines/runnable:goroutines"}}
	metrics.Read(sample)
	return max(int64(sample[0].Value.Uint64())-spacers.Load(), 0)
}

// awaitCollector waits while the garbage collector blocks the goroutines that allocate, which it
// may do for milliseconds at the end of a cycle. It allocates on a new goroutine, because the
// caller may have credit from an earlier assist.
func awaitCollector() {
	done := make(chan []byte)
	go func() { done <- make([]byte, 1024) }()
	<-done
}

const (
	maxSpacers   = 32
	spacerYields = 64 // how often a spacer passes through the global run queue before it exits
)

// spacers counts the goroutines of addSpacers. All loops share it, as they share the run queue.
var spacers atomic.Int64

// addSpacers fills the global run queue with goroutines that do nothing, for a while. A goroutine
// that keeps computing is otherwise alone there, and gets a whole time slice after every 61 others.
func addSpacers() {
	for range maxSpacers - spacers.Load() {
		spacers.Add(1)
		go func() {
			defer spacers.Add(-1)
			for range spacerYields {
				runtime.Gosched()
			}
		}()
	}
}
