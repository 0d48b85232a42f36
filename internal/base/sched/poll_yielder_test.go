package sched

import (
	"runtime"
	"testing"
	"time"
)

var start = time.Unix(1e9, 0)

func TestPollYieldsOnlyIfAllPsAreBusy(t *testing.T) {
	for _, test := range []struct {
		name       string
		state      load
		sinceYield time.Duration
		yields     bool
		nextCheck  time.Duration
	}{
		{"a P is idle", load{procs: 2, running: 1}, time.Hour, false, checkInterval},
		{"an idle P takes the goroutine", load{procs: 2, running: 1, runnable: 1}, time.Hour, false, checkInterval},
		{"a goroutine waits for a P", load{procs: 2, running: 2, runnable: 1}, 0, true, 0},
		{"Go's timers can wait", load{procs: 2, running: 2}, yieldInterval - 1, false, 2 * checkInterval},
		{"Go's timers have waited", load{procs: 2, running: 2}, yieldInterval, true, 2 * checkInterval},
		// Many loops together take the scheduler's lock as often as one loop does.
		{"8 loops poll", load{procs: 11, running: 8}, 0, false, 8 * checkInterval},
		{"64 loops poll", load{procs: 67, running: 64}, 0, false, yieldInterval},
	} {
		y := PollYielder{yielded: start.Add(-test.sinceYield)}
		yields := y.decide(start, test.state)
		nextCheck := max(y.checkAt.Sub(start), 0)
		if yields != test.yields || nextCheck != test.nextCheck {
			t.Errorf("%s: yields: %v, next check in %v; want %v, %v", test.name, yields, nextCheck, test.yields, test.nextCheck)
		}
	}
}

func TestYieldsForTimersAreSpaced(t *testing.T) {
	var y PollYielder
	busy := load{procs: 1, running: 1}
	if !y.decide(start, busy) || y.decide(start.Add(yieldInterval-1), busy) {
		t.Error("want one yield in an interval")
	}
}

// A countingLock counts how often it is released.
type countingLock struct{ unlocks int }

func (*countingLock) Lock()     {}
func (l *countingLock) Unlock() { l.unlocks++ }

func TestBetweenChecksOnlyVirtualTimeYields(t *testing.T) {
	now := time.Now()
	y := PollYielder{checkAt: now.Add(1)}
	var mu countingLock
	y.YieldIfDue(now, &mu)
	if mu.unlocks != 0 || y.reader != nil {
		t.Errorf("in real time there were %d yields, and the reader is %v", mu.unlocks, y.reader)
	}
	y.YieldIfDue(now.Round(0), &mu)
	if mu.unlocks != 1 {
		t.Errorf("in virtual time there were %d yields", mu.unlocks)
	}
}

func TestCheckReadsTheScheduler(t *testing.T) {
	var y PollYielder
	y.YieldIfDue(time.Now(), new(countingLock))
	if y.reader == nil {
		t.Error("the yielder has not read the scheduler's state")
	}
	if s := y.reader.read(); s.procs != uint64(runtime.GOMAXPROCS(0)) || s.running == 0 {
		t.Errorf("the state is %+v", s)
	}
}
