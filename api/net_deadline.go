package api

import (
	"os"
	"sync"
	"sync/atomic"
	"time"
)

// realTime is the clock for transports without [Timers].
type realTime struct{}

func (realTime) Now() time.Time { return time.Now() }

func (realTime) AfterFunc(d time.Duration, f func()) Timer { return time.AfterFunc(d, f) }

// A deadline cancels calls of one direction of a connection. Its mutex is a leaf: it is not held
// while the transport or its timers are called, because they may call fire under a lock of their
// own.
type deadline struct {
	timers Timers

	mu      sync.Mutex
	at      time.Time // zero: none
	timer   Timer
	number  uint64      // of the current timer; an older one has no effect
	due     time.Time   // when timer is due
	expired atomic.Bool // also read without the mutex
	closed  bool        // set has no effect any more
	calls   list[call]
}

// set changes the deadline; the zero time is none. A time in the past ends the pending calls.
//
// Programs change a deadline with every read, and most deadlines are never reached. net/http sets a future one, a past one
// and none for each request. So the timer stays unless the deadline is in the future and before it. When the timer is due, it
// looks at the deadline that holds then.
//
// A timer can run late, so only the clock can tell whether t has passed.
func (d *deadline) set(t time.Time) {
	var left time.Duration
	if !t.IsZero() {
		left = t.Sub(d.timers.Now())
	}
	hasPassed := !t.IsZero() && left <= 0

	d.mu.Lock()
	if d.closed {
		d.mu.Unlock()
		return
	}
	d.at = t
	d.expired.Store(hasPassed)
	isCovered := d.timer != nil && !t.Before(d.due)
	d.mu.Unlock()

	switch {
	case hasPassed:
		d.expire(t)
	case left > 0 && !isCovered:
		d.arm(t, left)
	}
}

// close removes the deadline. A concurrent set leaves no timer behind.
func (d *deadline) close() {
	d.mu.Lock()
	d.at, d.closed = time.Time{}, true
	d.expired.Store(false)
	d.dropTimerAndUnlock()
}

// dropTimerAndUnlock stops the timer, also one that arm has not recorded yet. It returns the number of the next timer.
func (d *deadline) dropTimerAndUnlock() (number uint64) {
	d.number++
	old, number := d.timer, d.number
	d.timer = nil
	if d.mu.Unlock(); old != nil {
		old.Stop()
	}
	return number
}

// enforce makes the pending calls end at the deadline at, now or later. It does nothing if the deadline has changed since,
// because the goroutine that has changed it enforces the new one.
func (d *deadline) enforce(at time.Time) {
	if at.IsZero() {
		return
	}
	if left := at.Sub(d.timers.Now()); left > 0 {
		d.arm(at, left)
	} else {
		d.expire(at)
	}
}

func (d *deadline) arm(at time.Time, left time.Duration) {
	if d.mu.Lock(); !d.at.Equal(at) {
		d.mu.Unlock()
		return
	}
	number := d.dropTimerAndUnlock()
	timer := d.timers.AfterFunc(left, func() { d.fire(at, number) })
	d.mu.Lock()
	isCurrent := d.number == number
	if isCurrent {
		d.timer, d.due = timer, at
	}
	if d.mu.Unlock(); !isCurrent {
		timer.Stop()
	}
}

// fire is the function of the timer with that number.
func (d *deadline) fire(due time.Time, number uint64) {
	if d.mu.Lock(); d.number != number {
		d.mu.Unlock()
		return
	}
	at := d.at
	d.timer, d.number = nil, number+1
	if d.mu.Unlock(); at.Equal(due) {
		d.expire(at)
	} else {
		d.enforce(at)
	}
}

// expire ends the pending calls, for as long as the deadline is at, which has passed.
func (d *deadline) expire(at time.Time) {
	for {
		if d.mu.Lock(); !d.at.Equal(at) {
			d.mu.Unlock()
			return
		}
		d.expired.Store(true)
		c := d.calls.pop()
		if c == nil {
			d.mu.Unlock()
			return
		}
		t, ticket, pending := c.t, c.ticket, c.prepareCancel(os.ErrDeadlineExceeded)
		d.mu.Unlock()
		if pending {
			t.Cancel(ticket, os.ErrDeadlineExceeded)
		}
	}
}

// begin puts c under the deadline until end is called. It fails if the deadline has passed.
func (d *deadline) begin(c *call) error {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.expired.Load() {
		return os.ErrDeadlineExceeded
	}
	d.calls.push(&c.deadlinePlace)
	return nil
}

func (d *deadline) end(c *call) {
	d.mu.Lock()
	c.deadlinePlace.remove()
	d.mu.Unlock()
}
