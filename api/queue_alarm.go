package api

import (
	"container/heap"
	"net"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/hrtimer"
)

// The queue API keeps everything that waits for a time in one heap, and sets one timer of the
// transport, the alarm, for the first deadline. A transport therefore needs no op for timers, and
// most timers start and end without a call of the transport.

// An event is something that the LibOS does at a certain time.
type event struct {
	// run is called with the LibOS's mutex held. Its argument is nil at the deadline, or net.ErrClosed
	// if the LibOS has ended before.
	run   func(cause error)
	due   time.Time
	order uint64 // orders events with the same deadline
	place int    // the index in the heap plus 1, or 0 if the event is not scheduled
}

// An agenda holds the scheduled events of a LibOS, whose mutex guards it.
type agenda struct {
	events    eventHeap
	scheduled uint64    // counts the calls of schedule
	checked   uint64    // LibOS.completed when keepTime last read the clock
	alarmAt   time.Time // when the alarm rings, or zero if it is not set
	isSetting bool      // a goroutine uses alarm, without the mutex
	alarm     alarm
}

// isDue reports whether an event should have run by now.
func (a *agenda) isDue(now time.Time) bool { return len(a.events) > 0 && !a.events[0].due.After(now) }

// maxDelay replaces longer delays, whose deadlines would overflow the clock of a simulation.
const maxDelay = 100 * 365 * 24 * time.Hour

// deadlineAfter returns the time of the transport's clock after d. l.mu must not be held.
func (l *LibOS) deadlineAfter(d time.Duration) time.Time { return l.timers.Now().Add(min(d, maxDelay)) }

// schedule makes e run at the time due. The caller must then call setAlarmAndUnlock. l.mu is held.
func (l *LibOS) schedule(e *event, due time.Time) {
	if l.exiting || l.closed {
		e.run(net.ErrClosed)
		return
	}
	a := &l.agenda
	a.scheduled++
	e.due = due
	e.order = a.scheduled
	heap.Push(&a.events, e)
}

// unschedule removes e if it is scheduled. The alarm stays set, because ringing in vain is cheaper
// than moving it each time. l.mu is held.
func (l *LibOS) unschedule(e *event) {
	if e.place != 0 {
		heap.Remove(&l.agenda.events, e.place-1)
	}
}

// cancelEvents runs all events at once, because the LibOS or its transport has ended. l.mu is held.
func (l *LibOS) cancelEvents() {
	for a := &l.agenda; len(a.events) > 0; {
		heap.Pop(&a.events).(*event).run(net.ErrClosed)
	}
}

// setAlarmAndUnlock makes the alarm ring no later than the first event, and releases l.mu. After Exit
// it stops the alarm. The transport may call ring under its own lock, so no lock may be held while
// the alarm is set. A goroutine that finds another one setting it leaves its work to that goroutine.
func (l *LibOS) setAlarmAndUnlock() {
	a := &l.agenda
	if a.isSetting {
		l.mu.Unlock()
		return
	}
	a.isSetting = true
	for len(a.events) > 0 && (a.alarmAt.IsZero() || a.events[0].due.Before(a.alarmAt)) {
		due := a.events[0].due
		a.alarmAt = due
		l.mu.Unlock()
		a.alarm.set(l, due)
		l.mu.Lock()
	}
	isOver := l.exiting
	a.isSetting = isOver // no goroutine may use a stopped alarm
	l.mu.Unlock()
	if isOver {
		a.alarm.stop()
	}
}

// ring runs the events that are due.
func (l *LibOS) ring() {
	now := l.timers.Now()
	l.mu.Lock()
	a := &l.agenda
	a.alarmAt = time.Time{}
	for a.isDue(now) {
		heap.Pop(&a.events).(*event).run(nil)
		if l.sequencer != nil {
			break // a simulation wakes one goroutine at a time
		}
	}
	l.setAlarmAndUnlock()
}

// completionsPerCheck is how many completions share one reading of the clock in keepTime.
const completionsPerCheck = 8

// keepTime runs the due events of a loop that always finds a completion. Such a loop never waits,
// so without a free P the alarm would ring only when Go preempts the loop. The caller holds l.mu,
// which keepTime may release for a moment.
func (l *LibOS) keepTime() {
	if a := &l.agenda; len(a.events) > 0 && l.completed-a.checked >= completionsPerCheck {
		l.ringIfDue()
	}
}

// ringIfDue is the slow path of keepTime. In virtual time it runs no events and relies on the
// alarm, because virtual time does not advance while a loop runs.
func (l *LibOS) ringIfDue() {
	l.agenda.checked = l.completed
	if l.sequencer != nil {
		return
	}
	due := l.agenda.events[0].due
	l.mu.Unlock()
	if now := l.timers.Now(); !now.Before(due) && !hrtimer.IsVirtual(now) {
		l.ring()
	}
	l.mu.Lock()
}

// An alarm calls LibOS.ring at a time of the transport's clock.
type alarm struct {
	timer     Timer
	waker     hrtimer.Waker
	hasWarned bool
}

// set replaces the time at which the alarm rings.
func (a *alarm) set(l *LibOS, due time.Time) {
	now := l.timers.Now()
	d := max(due.Sub(now), 0)
	a.reset(l, d)
	if l.sequencer != nil || hrtimer.IsVirtual(now) {
		return
	}
	if err := a.waker.WakeAfter(d); err != nil && !a.hasWarned {
		a.hasWarned = true
		l.cfg.Logger.Warn("api: timers may be a millisecond late; raise the limit of open files (ulimit -n)", "error", err)
	}
}

// reset reuses the transport's timer if that is possible.
func (a *alarm) reset(l *LibOS, d time.Duration) {
	switch t := a.timer.(type) {
	case *time.Timer:
		t.Reset(d)
	case interface{ Reset(time.Duration) }:
		t.Reset(d)
	default:
		if t != nil {
			t.Stop()
		}
		a.timer = l.timers.AfterFunc(d, l.ring)
	}
}

func (a *alarm) stop() {
	if a.timer != nil {
		a.timer.Stop()
	}
	a.waker.Close()
}

// An eventHeap implements heap.Interface.
type eventHeap []*event

func (h eventHeap) Len() int { return len(h) }

func (h eventHeap) Less(i, j int) bool {
	c := h[i].due.Compare(h[j].due)
	return c < 0 || (c == 0 && h[i].order < h[j].order)
}

func (h eventHeap) Swap(i, j int) {
	h[i], h[j] = h[j], h[i]
	h[i].place = i + 1
	h[j].place = j + 1
}

func (h *eventHeap) Push(x any) {
	e := x.(*event)
	*h = append(*h, e)
	e.place = len(*h)
}

func (h *eventHeap) Pop() any {
	last := len(*h) - 1
	e := (*h)[last]
	(*h)[last] = nil
	*h = (*h)[:last]
	e.place = 0
	return e
}
