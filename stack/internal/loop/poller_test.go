package loop

import (
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/internal/contract/leader"
)

// The poller receives later after a burst, also if an empty receive has followed the burst.
func TestPollerWaitsForTheResponsesToABurst(t *testing.T) {
	for frames, want := range map[int]time.Duration{
		0:    leader.PollerDelay,
		10:   leader.PollerDelay + 2*time.Millisecond,
		1000: leader.PollerDelay + 12800*time.Microsecond,
	} {
		withRig(t, func(r *rig) {
			r.Received(r.clock.Nanos(), frames)
			r.Received(r.clock.Nanos(), 0)
			time.Sleep(want - time.Nanosecond)
			if r.devicesAreNeglected() {
				r.t.Errorf("after %d frames, the poller receives before %v", frames, want)
			}
			time.Sleep(time.Nanosecond)
			if !r.devicesAreNeglected() {
				r.t.Errorf("after %d frames, the poller does not receive at %v", frames, want)
			}
		})
	}
}

// The poller completes a round of reads at a time, oldest first, and needs no timer for the next round.
func TestPollerCompletesReadsInRounds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRig(t, true, true)
		synctest.Wait()
		var rounds []int // the number of reads that were completed after each number of yields
		r.Lock()
		for range 3*RoundReads + 1 {
			r.filled = append(r.filled, func() {
				if int(r.gather.yields.Load()) == len(rounds) {
					rounds = append(rounds, 0)
				}
				rounds[len(rounds)-1]++
			})
		}
		r.Unlock()
		r.sleeper.Wake()
		synctest.Wait()
		if want := []int{RoundReads, RoundReads, RoundReads, 1}; !slices.Equal(rounds, want) {
			t.Errorf("the rounds have completed %v reads, want %v", rounds, want)
		}
	})
}

// A call is gathered only after a burst, and its write is sent when the gathering ends.
func TestGatheringNeedsABurst(t *testing.T) {
	for frames, want := range map[int]bool{1: false, 2: true} {
		withRig(t, func(r *rig) {
			r.beginGathering()
			r.Received(r.clock.Nanos(), frames)
			if got := r.MayGather(); got != want {
				r.t.Errorf("after %d frames, a call is gathered: %v", frames, got)
			}
			r.AddWrite(r.clock.Nanos())
			if r.endGathering(); r.IsGathering() || r.Has(DeferredWrites) {
				r.t.Error("the write still waits")
			}
		})
	}
}

// After one pause calls are gathered again, but not while goroutines compute between their few calls.
func TestGatheringResumesAfterAPause(t *testing.T) {
	withRig(t, func(r *rig) {
		r.beginGathering()
		r.Received(r.clock.Nanos(), 2)
		gatheredAfterPause := func(calls int) (gathered int) {
			time.Sleep(time.Duration(maxCallGap))
			for range calls {
				if r.MayGather() {
					gathered++
				}
			}
			return gathered
		}
		gatheredAfterPause(1)
		for range 20 {
			if n := gatheredAfterPause(4); n != 0 {
				r.t.Fatalf("%d calls wait for a goroutine that computes", n)
			}
		}
		if n := gatheredAfterPause(1000); n != 1000-callsToResume {
			r.t.Errorf("%d of 1,000 calls were gathered after a pause", n)
		}
	})
}

// A caller does not receive while the goroutines of a burst are about to respond. Its turn would send their
// responses one by one, and complete reads out of order.
func TestReceiveFirstLeavesABurstAlone(t *testing.T) {
	for _, inBurst := range []bool{false, true} {
		withRig(t, func(r *rig) {
			r.ReceivesFirst = true
			turned := false
			r.Lock()
			defer r.Unlock()
			if inBurst {
				r.beginGathering()
				r.Received(r.clock.Nanos(), 2)
			}
			r.onTurn = func() { turned = true }
			if r.ReceiveFirst(true); turned == inBurst {
				r.t.Errorf("in a burst: %v: the caller has run a turn: %v", inBurst, turned)
			}
		})
	}
}

// A poller that kept its P while it busy-polls would delay the goroutines that it has woken.
func TestOnlyACallerKeepsItsP(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := newRig(t, true)
		time.Sleep(time.Second)
		synctest.Wait()
		if !r.spinner.ForOthers {
			t.Error("the poller may keep its P")
		}
		r.startLeader()
		if r.spinner.ForOthers {
			t.Error("a caller that leads has to yield")
		}
	})
}
