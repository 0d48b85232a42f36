package hal

import "time"

// A ThreadBlocker is a [Sleeper] that can wait without involving Go's scheduler. The sleepers from
// [NewSleeper] implement it. It is for goroutines that are locked to their OS threads, such as
// calls from C, for which parking or yielding costs two thread switches.
type ThreadBlocker interface {
	// BlockThread makes Wait keep its OS thread for the next 250 µs: Wait polls without yielding,
	// or blocks in a system call if it has descriptors. Other goroutines cannot use that GOMAXPROCS
	// slot in the meantime. Call BlockThread just before Wait, from the same goroutine.
	BlockThread()
}

// blockTime is longer than a peer on the link needs to answer, also if its processor was idle.
const blockTime = 250 * time.Microsecond

func (w *waitSet) BlockThread() { w.blocksUntil = time.Now().Add(blockTime) }

// mayBlock returns for how long Wait may still keep its thread.
func (w *waitSet) mayBlock() time.Duration {
	if w.blocksUntil.IsZero() {
		return 0
	}
	return time.Until(w.blocksUntil)
}

// yield lets other goroutines run between two polls.
func (w *waitSet) yield() {
	if w.mayBlock() <= 0 {
		w.poller.Yield()
	}
}
