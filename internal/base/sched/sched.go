// Package sched is the only package that talks to Go's scheduler, so check it when a Go release
// changes that scheduler. Package loop lists the heuristics that rely on it.
//
// Each P has a local run queue for the goroutines that it wakes. Preempted goroutines and the
// readers of kernel sockets wait in the global run queue. While a local queue is not empty, Go takes
// only every 61st goroutine from the global queue.
//
// A plain yield may cost a time slice for each goroutine that computes. Use a [Yielder] in a loop
// that has more work, a [Poller] to busy-poll, and a [PollYielder] where the program does the polling.
package sched

import (
	"runtime"
	"runtime/metrics"
	"sync/atomic"
	"time"
	_ "unsafe" // for go:linkname
)

// TimeSlice is how long a goroutine may run before Go preempts it. The runtime may take as long
// again to notice.
const TimeSlice = 10 * time.Millisecond

// Yield moves the caller to the end of the global run queue, or else of its P's run queue.
func Yield(global bool) {
	if global {
		runtime.Gosched()
	} else {
		goyield()
	}
}

// The runtime keeps goyield linkable, because gVisor uses it too (go.dev/issue/67401).
//
//go:linkname goyield runtime.goyield
func goyield()

// A load counts the Ps and the goroutines of the process.
type load struct{ procs, running, runnable uint64 }

// A loadReader has the memory for reading the load, which takes the scheduler's lock.
type loadReader [3]metrics.Sample

func (r *loadReader) read() load {
	r[0].Name = "/sched/gomaxprocs:threads"
	r[1].Name = "/sched/goroutines/running:goroutines"
	r[2].Name = "/sched/goroutines/runnable:goroutines"
	metrics.Read(r[:])
	return load{r[0].Value.Uint64(), r[1].Value.Uint64(), r[2].Value.Uint64()}
}

// Runnable returns about how many goroutines wait for a CPU, not counting spacers ([AddSpacers]).
func Runnable() int64 { return max(int64(new(loadReader).read().runnable)-spacers.Load(), 0) }

// AwaitCollector waits while the garbage collector blocks the goroutines that allocate, which it
// may do for milliseconds at the end of a cycle. It allocates on a new goroutine, because the
// caller may have credit from an earlier assist.
func AwaitCollector() {
	done := make(chan []byte)
	go func() { done <- make([]byte, 1024) }()
	<-done
}

const (
	maxSpacers   = 32
	spacerYields = 64 // how often a spacer passes through the global run queue before it exits
)

// spacers counts the goroutines of AddSpacers. All loops share it, as they share the run queue.
var spacers atomic.Int64

// AddSpacers fills the global run queue with goroutines that do nothing, for a while. A goroutine
// that keeps computing is otherwise alone there, and gets a whole time slice after every 61 others.
func AddSpacers() {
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
