package timers

import (
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/tally"
)

func (r *rig) checkTimeWaits(want int, wantEarly uint64) {
	r.t.Helper()
	if n, early := r.TimeWaits(); n != want || early != wantEarly {
		r.t.Errorf("%d connections are in TIME-WAIT and %d have ended early, want %d and %d", n, early, want, wantEarly)
	}
}

func TestOldestTimeWaitEndsAtTheLimit(t *testing.T) {
	r := newRig(t, Config{TimeWaits: &tally.New(1, 2)[0], MaxTimeWaits: 2})
	r.ForStack().AfterFunc(TimeWait-1, r.record("x")) // another duration does not count
	r.AfterFunc(TimeWait, r.record("y"))              // nor does a timer that is not gVisor's
	a := r.ForStack().AfterFunc(TimeWait, r.record("a"))
	r.ForStack().AfterFunc(TimeWait, r.record("b"))
	a.Reset(TimeWait) // a late segment has arrived, so b is the oldest
	r.checkTimeWaits(2, 0)

	var flow Timer
	flow.Init(r.Clock, r.record("c"))
	flow.Set(int64(time.Hour), true)
	if r.wakeBy != 0 {
		t.Errorf("the leader may sleep until %d, although a connection ends now", r.wakeBy)
	}
	r.checkTimeWaits(2, 1)
	r.run(0, 10, "b")
	r.run(time.Hour, 10, "xyac")
	r.checkTimeWaits(0, 1)
}

func TestClocksShareTheTimeWaitLimit(t *testing.T) {
	parts := tally.New(2, 1<<20) // no change is large enough for a report
	first := newRig(t, Config{TimeWaits: &parts[0], MaxTimeWaits: 1})
	second := newRig(t, Config{TimeWaits: &parts[1], MaxTimeWaits: 1})
	a := first.ForStack().AfterFunc(TimeWait, first.record("a"))
	second.ForStack().AfterFunc(TimeWait, second.record("b"))
	first.run(0, 10, "")
	second.run(0, 10, "b") // a clock ends only its own connections

	a.Stop()
	second.ForStack().AfterFunc(TimeWait, second.record("c"))
	second.run(0, 10, "")
	first.checkTimeWaits(0, 0)
	second.checkTimeWaits(1, 1)
}

func TestReopenNeedsANewSYNOrTwoOldOnes(t *testing.T) {
	r := newRig(t, Config{TimeWaits: &tally.New(1, 2)[0], MaxTimeWaits: 2})
	a := r.ForStack().AfterFunc(TimeWait, r.record("a")).(*Timer)
	b := r.ForStack().AfterFunc(TimeWait, r.record("b")).(*Timer)
	if !a.Reopen(true) || r.called != "a" {
		t.Error("a new SYN has not ended the connection")
	}
	if b.Reopen(false) || r.called != "a" {
		t.Error("the first old SYN has ended the connection")
	}
	if !b.Reopen(false) || r.called != "ab" {
		t.Error("the second old SYN has not ended the connection")
	}
	if a.Reopen(true); r.called != "ab" {
		t.Errorf("the timers %q were called, want each once", r.called)
	}
	r.checkTimeWaits(0, 0)
}
