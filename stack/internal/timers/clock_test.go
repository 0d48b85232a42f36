package timers

import (
	"math"
	"testing"
	"time"
)

// A rig is a Clock in virtual time that records the calls of its timers and of Config.WakeBy.
type rig struct {
	*Clock
	t       *testing.T
	elapsed time.Duration
	called  string // a letter for each timer
	wakeBy  int64  // the last deadline
}

func newRig(t *testing.T, cfg Config) *rig {
	r := &rig{t: t}
	cfg.Now = func() time.Time { return time.Unix(1e9, 0).Add(r.elapsed) }
	cfg.WakeBy = func(deadline int64) { r.wakeBy = deadline }
	r.Clock = New(cfg)
	return r
}

// record returns a timer's function, which appends name to r.called.
func (r *rig) record(name string) func() { return func() { r.called += name } }

// run lets d pass, runs at most limit timers, and checks which ones were called.
func (r *rig) run(d time.Duration, limit int, want string) {
	r.t.Helper()
	r.elapsed += d
	ran := r.Run(limit)
	r.Unfreeze()
	if r.called != want || ran != (want != "") {
		r.t.Errorf("at %v the timers %q were called and Run returned %v, want %q", r.elapsed, r.called, ran, want)
	}
	r.called = ""
}

func TestTimersRunByDeadlineThenByArming(t *testing.T) {
	r := newRig(t, Config{})
	r.AfterFunc(3, r.record("e"))
	rearmed := r.AfterFunc(2, r.record("d"))
	r.AfterFunc(2, r.record("b"))
	r.ForStack().AfterFunc(2, r.record("c"))
	r.AfterFunc(1, r.record("a"))
	rearmed.Reset(2)

	r.run(0, 10, "")
	r.run(2, 3, "abc")
	r.run(0, 10, "d")
	if next := r.Next(); next != 3 {
		t.Errorf("the next timer is due at %d, want 3", next)
	}
	r.run(1, 10, "e")
	if next := r.Next(); next != Never {
		t.Errorf("without timers Next returns %d", next)
	}
}

// Otherwise a timer that arms itself again would keep a turn from ending.
func TestTimerArmedByATimerWaitsForTheNextRun(t *testing.T) {
	r := newRig(t, Config{})
	var timer Timer
	timer.Init(r.Clock, func() {
		r.called += "a"
		timer.Reset(0)
	})
	r.run(0, 10, "")
	timer.Reset(-time.Second)
	r.run(0, 10, "a")
	r.run(0, 10, "a")
}

func TestStopAndClear(t *testing.T) {
	r := newRig(t, Config{})
	a, b, c := r.AfterFunc(1, r.record("a")), r.AfterFunc(2, r.record("b")), r.AfterFunc(3, r.record("c"))
	if first, second := a.Stop(), a.Stop(); !first || second || r.Next() != 2 {
		t.Errorf("Stop returned %v and then %v, and the next timer is due at %d; want true, false, 2", first, second, r.Next())
	}
	r.run(2, 10, "b")
	r.Clear()
	if b.Stop() || c.Stop() || r.Next() != Never {
		t.Error("a timer is still armed after it was called or cleared")
	}
	r.run(time.Hour, 10, "")
}

func TestLongestDelayDoesNotOverflow(t *testing.T) {
	r := newRig(t, Config{})
	r.elapsed = time.Second
	r.AfterFunc(math.MaxInt64, r.record("a"))
	r.run(time.Hour, 10, "")
}

func TestFreezeStopsOnlyTheTimeOfGVisor(t *testing.T) {
	for foreign, want := range map[bool]int64{false: 10, true: 15} {
		r := newRig(t, Config{Foreign: foreign})
		start := r.ForStack().NowMonotonic()
		r.elapsed = 10
		r.Freeze()
		r.elapsed = 15
		if read := int64(r.ForStack().NowMonotonic().Sub(start)); read != want || r.Present() != want {
			t.Errorf("foreign %v: gVisor reads %d and Present returns %d, want %d", foreign, read, r.Present(), want)
		}
		if r.Nanos() != 15 || r.Offset(r.Now()) != 15 || !r.Time(15).Equal(r.Now()) {
			t.Errorf("foreign %v: Nanos returns %d and Now %v, want the current time", foreign, r.Nanos(), r.Now())
		}
		r.AfterFunc(1, func() {})
		own := r.Next()
		if r.ForStack().AfterFunc(1, func() {}); own != 16 || r.Next() != want+1 {
			t.Errorf("foreign %v: our timer is due at %d and gVisor's at %d, want 16 and %d", foreign, own, r.Next(), want+1)
		}
		if r.Unfreeze(); r.Present() != 15 {
			t.Errorf("foreign %v: after Unfreeze Present returns %d, want 15", foreign, r.Present())
		}
	}
}

// A leader that misses the call of WakeBy must find the timer through Next.
func TestTimerIsVisibleBeforeWakeBy(t *testing.T) {
	var c *Clock
	var deadline, next int64
	c = New(Config{WakeBy: func(when int64) { deadline, next = when, c.Next() }})
	var timer Timer
	timer.Init(c, func() {})
	timer.Set(20, false)
	if deadline != 20 || next != 20 {
		t.Errorf("WakeBy got %d while Next returned %d, want 20 for both", deadline, next)
	}
}
