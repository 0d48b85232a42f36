// Package throttle limits how often a recurring event is logged: the first time, and then at most once
// a minute, with the number of events since the previous line.
//
//	if count := s.dropped.Add(now, 1); count > 0 {
//		log.Warn("datagrams were dropped", "count", count)
//	}
//
// It starts no timer, so the events at the end of a burst are counted in the next line, if there is one.
package throttle

import (
	"sync"
	"sync/atomic"
	"time"
)

// Interval is the shortest time between two lines about the same kind of event.
const Interval = time.Minute

// A Counter counts the events of one kind that have not been logged yet. The zero value is ready to use.
// It is safe for concurrent use, does not allocate, and takes a lock only when a line is due.
type Counter struct {
	unlogged atomic.Uint64
	next     atomic.Int64 // when the next line is allowed, as a time.Duration since first
	started  atomic.Bool  // first is set

	mu    sync.Mutex // held by the caller that takes the count for a line
	first time.Time  // of the first line
}

// Add records that n events have happened at the time now. If a line is due, Add returns the number of
// events since the previous line, and the caller logs it. Otherwise Add returns 0.
func (c *Counter) Add(now time.Time, n uint64) (count uint64) {
	if c.unlogged.Add(n) == 0 || !c.isDue(now) {
		return 0
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.isDue(now) || c.unlogged.Load() == 0 { // another caller was faster
		return 0
	}
	if !c.started.Load() {
		c.first = now
	}
	c.next.Store(int64(now.Sub(c.first) + Interval))
	c.started.Store(true)
	return c.unlogged.Swap(0)
}

func (c *Counter) isDue(now time.Time) bool {
	return !c.started.Load() || now.Sub(c.first) >= time.Duration(c.next.Load())
}
