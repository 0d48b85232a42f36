package loop

import (
	"context"
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/internal/contract/leader"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// These tests check the decisions of the heuristics that rely on details of Go's scheduler.
// stack.BenchmarkHeuristics reports their effects.

// fill adds n reads that have received bytes, each of which wakes a goroutine. It returns the number
// of them that are complete.
func (r *rig) fill(n int) (completed *int) {
	completed = new(int)
	for range n {
		r.filled = append(r.filled, func() {
			*completed++
			r.leaders.Unpark(nil)
		})
	}
	return completed
}

// A goroutine that computes gets a time slice after every 61 others. So once it has had two, a round
// completes all reads, and lets the goroutines of the global run queue run too.
func TestRoundGrowsAfterATimeSlice(t *testing.T) {
	const slice = time.Duration(timeSlice)
	for _, test := range []struct {
		gap     time.Duration // in each yield
		patient bool
		want    string // the reads that are complete at each yield, and whether it is global
	}{
		{slice - 1, true, "32 false, 64 false, 96 false, 128 false, 129 false, "},
		{slice, true, "32 false, 64 false, 129 true, "},
		{slice, false, "129 false, "},
	} {
		withRig(t, func(r *rig) {
			r.patient = test.patient
			completed, got := r.fill(4*RoundReads+1), ""
			r.runOthers = func(global bool) {
				got += fmt.Sprintf("%d %v, ", *completed, global)
				if quota := r.ReadQuota(); global && quota > 0 {
					r.t.Errorf("%d more reads may complete during a yield", quota)
				}
				time.Sleep(test.gap)
			}
			r.RunRounds()
			if got != test.want {
				r.t.Errorf("%+v: the rounds are %q", test, got)
			}
		})
	}
}

// The readers of kernel sockets wait in the global run queue. While the poller keeps the local queue
// full, Go runs only one of them after every 61 other goroutines.
func TestYieldsServeTheGlobalRunQueue(t *testing.T) {
	withRig(t, func(r *rig) {
		var global []int
		for number := 1; number <= 20; number++ {
			r.runOthers = func(isGlobal bool) {
				if isGlobal {
					global = append(global, number)
				}
			}
			r.yield(false)
		}
		if want := []int{8, 16}; !slices.Equal(global, want) {
			r.t.Errorf("the yields %v are global, want %v", global, want)
		}
	})
}

// A writer that has called runtime.Gosched waits in the global run queue, with the response that could
// carry the ACK.
func TestYieldWaitsForAYieldingWriter(t *testing.T) {
	for name, test := range map[string]struct {
		left       Work  // after the goroutines of the local run queue have run
		sinceSlice int64 // the yields since the last time slice, or 0 if there was none
		inMemory   bool
		want       bool
	}{
		"no response":         {left: DeferredAcks, want: true},
		"response sent":       {},
		"response deferred":   {left: DeferredAcks | DeferredWrites},
		"further requests":    {left: DeferredAcks | DeferredReads},
		"recent time slice":   {left: DeferredAcks, sinceSlice: 16},
		"old time slice":      {left: DeferredAcks, sinceSlice: 17, want: true},
		"device is in memory": {left: DeferredAcks, inMemory: true},
	} {
		withRig(t, func(r *rig) {
			r.patient = !test.inMemory
			r.runOthers = func(bool) { time.Sleep(time.Duration(timeSlice)) }
			for range test.sinceSlice {
				r.yield(false)
				r.runOthers = func(bool) {}
			}
			got := false
			r.runOthers = func(global bool) {
				got = got || global
				r.Take(DeferredAcks)
				r.Request(test.left)
			}
			r.Request(DeferredAcks)
			r.yield(false)
			if got != test.want {
				r.t.Errorf("%s: the yield serves the global run queue: %v, want %v", name, got, test.want)
			}
		})
	}
}

// A flood keeps the poller busy, and wakes no goroutine. A preempted reader must not wait for the end
// of the poller's time slice, and a slow reader must not stop the core.
func TestPollerWaitsForTheReadersOfAFlood(t *testing.T) {
	const us = time.Microsecond
	for _, test := range []struct{ turn, reader, want time.Duration }{
		{100 * us, 30 * us, 30 * us},
		{100 * us, time.Second, 100 * us},
		{time.Millisecond, time.Second, time.Duration(MaxDelay)},
	} {
		withRig(t, func(r *rig) {
			r.onTurn = func() {
				time.Sleep(test.turn)
				r.DeferForReaders()
			}
			var waited time.Duration
			r.runOthers = func(bool) {
				time.Sleep(us)
				waited += us
				if waited == test.reader {
					r.Take(UnreadDatagrams)
				}
			}
			r.RunRounds()
			if waited != test.want {
				r.t.Errorf("%+v: the poller has waited for %v", test, waited)
			}
		})
	}
}

// The poller takes over from a caller that is only preempted, and a flood then keeps the poller from sleeping.
func TestPollerYieldsToAPreemptedCaller(t *testing.T) {
	for _, test := range []struct {
		takesOver, patient bool
		floodTurns, want   int
	}{{true, true, 5, 1}, {false, true, 5, 0}, {true, false, 5, 0}, {true, true, 0, 0}} {
		synctest.Test(t, func(t *testing.T) {
			r := startRig(t, true, test.patient)
			synctest.Wait()
			yields, turns := 0, 0
			var flood func()
			flood = func() {
				if turns < test.floodTurns {
					turns++
					r.DeferFrames()
					r.onTurn = flood
				}
			}
			r.runOthers = func(global bool) {
				if global {
					yields++
				}
			}
			if test.takesOver {
				r.leaders.Touch() // the poller stands by after its next round
			}
			r.onTurn = func() { r.onTurn = flood }
			r.sleeper.Wake()
			time.Sleep(time.Second)
			r.sleeper.Wake()
			synctest.Wait()
			if yields != test.want || turns != test.floodTurns {
				t.Errorf("%+v: %d yields in %d turns", test, yields, turns)
			}
		})
	}
}

// A stalledContext keeps a follower from running, as a busy CPU does, until resume is closed.
type stalledContext struct {
	context.Context
	resume chan struct{}
}

func (c stalledContext) Done() <-chan struct{} {
	<-c.resume
	return nil
}

// Goroutines that keep waking each other never let the leader receive, so the poller does.
func TestLocalTrafficDoesNotStarveTheDevice(t *testing.T) {
	for _, test := range []struct {
		sinceReceive                      time.Duration
		leaderSleeps, followerIsDue, want bool
	}{
		{leader.PollerDelay - 1, false, false, false},
		{leader.PollerDelay, false, false, true},
		{leader.PollerDelay, true, false, false},
		{leader.PollerDelay, true, true, true},
	} {
		withRig(t, func(r *rig) {
			r.Turn()
			time.Sleep(test.sinceReceive)
			if test.leaderSleeps {
				r.startLeader()
			}
			if test.followerIsDue {
				w, ctx := new(leader.Waiter), stalledContext{r.t.Context(), make(chan struct{})}
				defer close(ctx.resume)
				w.Reset()
				go r.leaders.Wait(ctx, w, 0)
				synctest.Wait()
				r.leaders.Signal(w)
			}
			before := r.receiveBy.Load()
			r.helpCallers()
			if received := r.receiveBy.Load() != before; received != test.want {
				r.t.Errorf("%+v: the poller has received: %v", test, received)
			}
		})
	}
}

// The same holds for goroutines whose reads park, and which wake each other while the poller sleeps.
func TestSleepingPollerLimitsTheReads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startRig(t, true, true)
		synctest.Wait()
		if quota := r.ReadQuota(); quota != RoundReads {
			t.Errorf("the quota is %d", quota)
		}
	})
}

// The watchdog receives while goroutines wait for a CPU, and stops when the process is idle. A timer of
// the program that fires right after the watchdog's takes its place as the next goroutine. The check
// then waits in the run queue, and a later timer takes over.
func TestWatchdogChecks(t *testing.T) {
	for _, test := range []struct {
		checks   string // "b" finds the program busy, "i" finds it idle, and "-" waits in the run queue
		times    []time.Duration
		receives int
	}{
		{"i", []time.Duration{20}, 0},
		{"bbbi", []time.Duration{20, 22, 24, 26}, 3},
		{"b---bi", []time.Duration{20, 22, 50, 80, 140, 142}, 2},
	} {
		withRig(t, func(r *rig) {
			fired := make(chan time.Time)
			r.watchdog.init(func() { fired <- time.Now() })
			r.Turn()
			began, receives := time.Now(), 0
			for i, check := range test.checks {
				if got := (<-fired).Sub(began); got != test.times[i]*time.Millisecond {
					r.t.Errorf("%s: timer %d fires after %v", test.checks, i, got)
				}
				r.onTurn = func() { receives++ }
				if runnable := strings.IndexRune("ib", check); runnable >= 0 {
					r.checkDevices(int64(runnable))
				}
			}
			select {
			case <-fired:
				r.t.Errorf("%s: the watchdog does not stop", test.checks)
			case <-time.After(time.Hour):
			}
			if receives != test.receives {
				r.t.Errorf("%s: %d checks have received, want %d", test.checks, receives, test.receives)
			}
		})
	}
}

func TestGoReportsRunnableGoroutines(t *testing.T) {
	for range runtime.GOMAXPROCS(0) + 1 {
		go func() {
			for t.Context().Err() == nil {
				runtime.Gosched()
			}
		}()
	}
	testenv.WaitUntil(t, "a goroutine waits for a CPU", func() bool { return runnableGoroutines() > 0 })
}

// The watchdog wakes no more readers than a round does, and only as many as the run queue can keep in order.
func TestWatchdogLimitsTheReads(t *testing.T) {
	for runnable, want := range map[int64]int{1: RoundReads, maxRunnable - 5: 5, 1000: 0} {
		r := newRig(t, false)
		completed := r.fill(1000)
		if r.receiveIfNeglected(runnable); *completed != want {
			t.Errorf("beside %d runnable goroutines it has completed %d reads, want %d", runnable, *completed, want)
		}
	}
}
