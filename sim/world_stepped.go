package sim

import (
	"fmt"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/sim/internal/runner"
)

// New makes a stepped world. It is for programs of one goroutine that use the queue API, in tests
// or outside of them. Its time advances in Step, RunFor and RunUntil, and while the goroutine waits
// in a call of one of the APIs, which takes the steps itself. If a call waits for something that
// cannot happen any more, or has not happened in a week (see [World.Limit]), it fails with
// [api.ErrDeadlock]. The error lists the pending calls.
//
// Package time does not follow this world: timers and the deadlines of contexts use the real time.
func New(seed uint64) *World {
	w := newWorld(runner.NewRun(seed))
	w.loop.clock = func() int64 { return w.loop.now }
	return w
}

// Step does the next thing that can be done, after as much time as necessary. It reports whether
// there was one.
func (w *World) Step() bool {
	w.mustBeStepped("Step")
	return w.loop.step() || w.loop.advance(forever) && w.loop.step()
}

const forever = 1<<63 - 1

// advance lets time pass until the next event, and reports whether there is one. It does nothing if
// the event is later than end.
func (l *eventLoop) advance(end int64) bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	when, ok := l.events.next(0)
	if !ok || when > end {
		return false
	}
	l.now = max(l.now, when)
	return true
}

// RunFor lets d pass, or more if a function of At waits longer in a call.
func (w *World) RunFor(d time.Duration) {
	w.mustBeStepped("RunFor")
	end := w.loop.now + int64(d)
	for w.loop.step() || w.loop.advance(end) {
	}
	w.loop.now = max(w.loop.now, end)
	w.loop.active = w.loop.now
}

// RunUntil takes steps until cond returns true. It returns false if nothing can happen any more and
// cond is still false. Most hosts have timers that go on for ever, so cond should also check the
// time.
func (w *World) RunUntil(cond func() bool) bool {
	w.mustBeStepped("RunUntil")
	for !cond() {
		if !w.Step() {
			return cond()
		}
	}
	return true
}

// Close ends all hosts of a stepped world. A world of Test ends by itself. Close returns an error
// if a repeated list no longer matches: see [World.Replay].
func (w *World) Close() error {
	w.mustBeStepped("Close")
	for _, h := range w.topology.hosts {
		h.Crash()
	}
	for w.loop.step() {
	}
	return w.test.run.StaleError()
}

func (w *World) mustBeStepped(call string) {
	if !w.loop.isStepped() {
		panic("sim: " + call + " is for worlds of New: in a test, time goes on when everybody waits, as in time.Sleep")
	}
}

// A stepper is the sequencer of a stepped world. The caller that waits takes the steps.
type stepper struct{ *sequencer }

var _ api.Turner = stepper{}

func (s stepper) Turn() bool {
	s.host.w.loop.step()
	return true
}

func (s stepper) Sleep(deadline time.Time) error {
	w := s.host.w
	w.loop.mu.Lock()
	busy := len(w.loop.wakes) > 0 || len(w.loop.tasks) > 0
	w.loop.mu.Unlock()
	switch {
	case busy || w.loop.advance(w.loop.active+w.loop.limit):
		return nil
	case w.loop.advance(forever):
		return fmt.Errorf("%w: %v have passed (see World.Limit) since anybody was answered:\n%s", api.ErrDeadlock, time.Duration(w.loop.limit), w.loop.waiting())
	}
	return fmt.Errorf("%w on the network:\n%s", api.ErrDeadlock, w.loop.waiting())
}

func (s stepper) Wake() {}

// Cancel implements api.Transport. The op ends before Cancel returns, because no other goroutine
// could take the step.
func (s stepper) Cancel(t api.Ticket, cause error) {
	s.sequencer.Cancel(t, cause)
	for t.Op() != nil && s.host.w.loop.step() {
	}
	s.host.w.loop.wakeCallers()
}

// wakeCallers completes the ops that have ended.
func (l *eventLoop) wakeCallers() {
	for len(l.wakes) > 0 {
		l.step()
	}
}
