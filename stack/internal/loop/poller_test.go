package loop

import (
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/internal/contract/leader"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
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

// The watchdog receives while goroutines wait for the CPU, and stops when the process is idle. The rig
// has no poller that could receive instead.
func TestWatchdogRunsOnlyWhileTheProgramIsBusy(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	r := newRig(t, false)
	r.watchdog.init(r.checkDevices)
	r.Turn()
	for range 3 {
		last := r.receiveBy.Load()
		for giveUp := time.Now().Add(time.Minute); r.receiveBy.Load() == last; {
			if time.Now().After(giveUp) {
				t.Fatal("no turn receives while the program computes")
			}
			runtime.Gosched()
		}
	}
	testenv.WaitUntil(t, "the watchdog stops", func() bool { return !r.watchdog.armed.Load() })
}

// A goroutine that computes gets a time slice after every 61 others. So once it has had one, a round completes all reads.
func TestRoundGrowsAfterATimeSlice(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	const rounds = 100
	r := startRig(t, true, true)
	var readers sync.WaitGroup
	var stop atomic.Bool
	defer stop.Store(true)
	go func() {
		for !stop.Load() {
		}
	}()
	r.Lock()
	for range rounds * RoundReads {
		readers.Add(1)
		r.filled = append(r.filled, func() {
			go readers.Done()
			r.leaders.Unpark(make(chan struct{}, 1))
		})
	}
	r.Unlock()
	r.sleeper.Wake()
	readers.Wait()
	if yields := r.gather.yields.Load(); yields > rounds/4 {
		t.Errorf("the reads have taken %d rounds", yields)
	}
}
