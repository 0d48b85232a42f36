package sim

import (
	"errors"
	"fmt"
	"time"

	"github.com/ringtail-net/ringtail/sim/internal/decision"
)

// maxRealism is the highest level of SetRealism. What a released level does with a seed is
// fixed. A new fault or a stricter rule needs a new level.
const maxRealism = decision.MaxRealism

// recentDate is when a world with a realism of 1 or more begins.
var recentDate = time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC)

// latestDate limits SetDate. Go's timers count nanoseconds in 64 bits, which last until 2262.
var latestDate = time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC)

// SetRealism selects how much of the behavior of real machines the world simulates. New tests
// should begin with the highest level:
//
//	sim.Test(t, func(w *sim.World) {
//		w.SetRealism(4)
//		…
//	})
//
// At level 0, the default, faults come only from the network and from crashes of idle hosts.
// Level 1 adds the following:
//
//   - The world begins on 1 January 2026, unless [World.SetDate] chooses another date.
//   - [Chaos] also kills and pauses programs, crashes hosts at disk calls, and makes disks slow, full
//     or faulty. Each seed chooses its own kinds of faults and their rates.
//   - Under "ringtail sim test", a sync takes about 4 ms; see [Disk.SetLatency].
//   - A program has its own [Process].LibOS, so that [Host.Kill] can close its sockets.
//   - A partition is a single cause for -sim.shrink. The frames that it drops are not decisions.
//   - Under "ringtail sim test", the seed preempts the program's goroutines before they lock a mutex
//     or use a channel, for up to 4 ms of virtual time.
//   - A sync of one file no longer protects every rename from a crash; see [File.Sync].
//   - Under "ringtail sim test" on Linux, time passes while an empty loop polls with a function such as
//     atomic.LoadInt32. If your loop also counts or computes, use a type such as atomic.Int32, or the
//     loop will stop virtual time.
//
// Level 2 adds the following:
//
//   - Each process of [Main] starts with fresh package variables, and has its own flags, arguments and
//     environment; see also [World.SharePackages].
//   - A program can be sent SIGTERM; see [Host.Terminate]. Under [Main] and [Host.Do], it can also send
//     signals to itself.
//   - Connections can be reset while both ends keep running; see [Host.ResetConnections].
//   - [Chaos] also injects these two faults.
//   - The packets that a host sends to itself, as on localhost, are in the capture and in the identity.
//   - Under "ringtail sim test", the seed also preempts goroutines at the methods of sync.Map and of the types
//     of sync/atomic. Each preemption is a decision, so -sim.shrink names the lines at which a failure needs one.
//
// Level 3 adds the following, under "ringtail sim test":
//
//   - The seed also preempts goroutines after a go statement or a sleep, and at WaitGroup, Cond, Once, the
//     cancellation of a context, and the methods of timers. The delays of one seed range from nanoseconds to 4 ms.
//   - Each iteration over a map may have another order.
//   - A loop that polls a channel, a mutex or an atomic value lets time pass. Each operation takes
//     20 ns at first, so that a loop with real work meets its deadlines, and 1 µs after four million.
//
// Level 4 adds the following, under "ringtail sim test":
//
//   - A goroutine may start late, also one of time.AfterFunc, context.AfterFunc or WaitGroup.Go. It
//     may wake late from a channel, a select or a type of package sync. Neither happens where a
//     preemption takes no time, as in most of a test's own synctest bubbles under -sim.all.
//   - The seed also preempts the functions that package server calls, such as a Handler.
//
// A later release adds new faults under a new level, so it does not change which faults the seeds
// of an existing test choose.
//
// Call SetRealism first, before the test creates a host, starts a timer or lets time pass. It
// panics if the world already has a host, or if this release does not know the level.
func (w *World) SetRealism(level int) {
	// Realism is a level and not a boolean, so that a release can add faults without changing what
	// a pinned seed does. The cost is that every released level keeps its behaviour. It is set by a
	// method, because a test has no other configuration, and because the bubble's clock can only be
	// set by sleeping.
	var err error
	w.loop.do(func() { err = w.setRealism(level) })
	if err != nil {
		panic(fmt.Errorf("sim: SetRealism: %w", err))
	}
}

func (w *World) setRealism(level int) error {
	switch {
	case level < 0 || level > maxRealism:
		return fmt.Errorf("level %d: this release has the levels 0 to %d", level, maxRealism)
	case len(w.topology.hosts) > 0:
		return errors.New("it must come before the first host")
	case level < w.realism:
		return fmt.Errorf("level %d: the world already has level %d", level, w.realism)
	}
	w.realism = level
	w.decisions.SetRealism(level)
	if level >= 1 {
		w.startPreemption()
	}
	if level == 0 || w.hasDate {
		return nil
	}
	return w.setDate(recentDate)
}

// Date returns the time at which the world began.
func (w *World) Date() time.Time { return w.loop.begin }

// SetDate sets the time at which the world begins. It must be from the year 2000 to 2199. The
// timestamps of a capture still count from the year 2000.
//
// Call SetDate before the test creates a host, starts a timer or lets time pass. The clock cannot go
// back, so a date before 2026 must be set before [World.SetRealism]. SetDate panics if the call
// comes too late or the date is out of range.
func (w *World) SetDate(date time.Time) {
	var err error
	w.loop.do(func() { err = w.setDate(date) })
	if err != nil {
		panic(fmt.Errorf("sim: SetDate: %w", err))
	}
}

func (w *World) setDate(date time.Time) error {
	switch {
	case date.Before(beginning) || !date.Before(latestDate):
		return fmt.Errorf("%v: the year must be from %d to %d", date, beginning.Year(), latestDate.Year()-1)
	case date.Before(w.loop.begin):
		return fmt.Errorf("the clock cannot go back from %v: set an earlier date before SetRealism", w.loop.begin.UTC())
	case len(w.topology.hosts) > 0 || w.loop.now > 0:
		return errors.New("it must come before the first host, and before time passes")
	}
	w.hasDate = true
	w.decisions.SetStart(date)
	if w.loop.isStepped() {
		w.loop.begin = date.UTC()
		return nil
	}
	time.Sleep(time.Until(date)) // the only way to set the clock of a bubble
	w.loop.begin = time.Now()
	return nil
}
