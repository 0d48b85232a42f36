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
	"time"
)

// Interval is the shortest time between two lines about the same kind of event.
const Interval = time.Minute

// A Counter counts the events of one kind that have not been logged yet. The zero value is ready to use.
// It is safe for concurrent use, and does not allocate.
type Counter struct {
	mu       sync.Mutex
	unlogged uint64
	next     time.Time // when the next line is allowed
}

// Add records that n events have happened at the time now. If a line is due, Add returns the number of
// events since the previous line, and the caller logs it. Otherwise Add returns 0.
func (c *Counter) Add(now time.Time, n uint64) (count uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.unlogged += n
	if c.unlogged == 0 || now.Before(c.next) {
		return 0
	}
	count = c.unlogged
	c.unlogged = 0
	c.next = now.Add(Interval)
	return count
}
