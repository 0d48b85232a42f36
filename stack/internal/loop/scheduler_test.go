package loop

import (
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// These tests count the effect of the heuristics that rely on details of Go's scheduler. Each runs on one P.

// useOneP sets GOMAXPROCS to 1 until the end of the test.
func useOneP(t *testing.T) {
	procs := runtime.GOMAXPROCS(1)
	t.Cleanup(func() { runtime.GOMAXPROCS(procs) })
}

// repeat starts n goroutines that call f with their number again and again, until the end of the test.
func repeat(t *testing.T, n int, f func(i int)) {
	var stop atomic.Bool
	var all sync.WaitGroup
	for i := range n {
		all.Go(func() {
			for !stop.Load() {
				f(i)
			}
		})
	}
	t.Cleanup(func() {
		stop.Store(true)
		all.Wait()
	})
}

// completeRounds makes the poller complete so many rounds of reads, each of which wakes a goroutine.
func (r *rig) completeRounds(rounds int) {
	var readers sync.WaitGroup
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
}

// A goroutine that computes gets a time slice after every 61 others. So once it has had two, a round completes all reads.
func TestRoundGrowsAfterATimeSlice(t *testing.T) {
	useOneP(t)
	const rounds = 100
	r := startRig(t, true, true)
	repeat(t, 1, func(int) {})
	r.completeRounds(rounds)
	if yields := r.gather.yields.Load(); yields > rounds/4 {
		t.Errorf("the reads have taken %d rounds", yields)
	}
}

// The readers of kernel sockets wait in the global run queue. While the poller keeps the local queue full, Go
// runs only one of them after every 61 other goroutines.
func TestYieldsServeTheGlobalRunQueue(t *testing.T) {
	useOneP(t)
	const rounds, waiting = 200, 50
	r := startRig(t, true, true)
	var runs atomic.Int64
	repeat(t, waiting, func(int) {
		if r.Has(DeferredReads) {
			runs.Add(1)
		}
		runtime.Gosched()
	})
	r.completeRounds(rounds)
	yields := r.gather.yields.Load()
	t.Logf("%d runs in %d rounds", runs.Load(), yields)
	if runs.Load() < (yields/yieldsPerGosched-1)*waiting/2 {
		t.Error("the global run queue starves")
	}
}

// A flood keeps the poller busy, and wakes no goroutine. A preempted reader must not wait for the end of the
// poller's time slice.
func TestPollerWaitsForTheReadersOfAFlood(t *testing.T) {
	useOneP(t)
	const reads = 5
	r := startRig(t, true, true)
	var turns, read atomic.Int64
	var flood func()
	flood = func() {
		for began := time.Now(); time.Since(began) < time.Duration(MaxDelay); {
		}
		if read.Load() < reads {
			turns.Add(1)
			r.DeferForReaders()
			r.onTurn = flood
		}
	}
	r.Do(func() { r.onTurn = flood })
	r.sleeper.Wake()
	for read.Load() < reads {
		runtime.Gosched()
		if r.Has(UnreadDatagrams) {
			read.Add(1)
		}
	}
	t.Logf("%d turns for %d reads", turns.Load(), reads)
	if turns.Load() > 10*reads {
		t.Error("the reader starves")
	}
}

// The poller takes over from a caller that is only preempted, and a flood then keeps the poller from sleeping.
func TestPollerYieldsToAPreemptedCaller(t *testing.T) {
	useOneP(t)
	defer debug.SetGCPercent(debug.SetGCPercent(-1)) // the collector's goroutines would change the order
	const floods, floodTurns = 20, 100
	r := startRig(t, true, true)
	starved := 0
	for range floods {
		var turns atomic.Int64
		var flood func()
		flood = func() {
			if turns.Add(1) < floodTurns {
				r.DeferFrames()
				r.onTurn = flood
			}
		}
		for !r.LeaderSleeps() || r.Has(DeferredFrames) {
			runtime.Gosched()
		}
		r.Do(func() { r.onTurn = flood })
		r.leaders.Touch() // the poller stands by after the first turn, and then takes over
		for turns.Load() < 2 {
			r.RequestTurn()
			runtime.Gosched()
		}
		if turns.Load() == floodTurns {
			starved++
		}
	}
	if starved > floods/4 { // Go may preempt the caller again just before its Gosched
		t.Errorf("the caller has waited for the end of %d of %d floods", starved, floods)
	}
}

// The watchdog receives while goroutines wait for the CPU, and stops when the process is idle. The rig
// has no poller that could receive instead.
func TestWatchdogRunsOnlyWhileTheProgramIsBusy(t *testing.T) {
	useOneP(t)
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

// A timer of the program that fires right after the watchdog's takes its place as the next goroutine. The check
// then waits behind the goroutines of the local run queue, for a time slice each, unless a later timer takes over.
func TestWatchdogOutlastsTheProgramsTimers(t *testing.T) {
	if testenv.Race {
		t.Skip("with the race detector, Go chooses the next goroutine at random")
	}
	useOneP(t)
	const busy = 60
	r := newRig(t, false)
	var begun atomic.Int64
	var started [busy]bool
	checked := make(chan int64, 1)
	r.watchdog.init(func() {
		select {
		case checked <- begun.Load():
		default:
		}
	})
	repeat(t, busy, func(i int) {
		if !started[i] {
			started[i] = true
			begun.Add(1)
		}
	})
	r.watchdog.armed.Store(true)
	r.checkDevices()
	time.AfterFunc(watchdogIntervals[0], func() {})
	slices := <-checked
	t.Logf("the next check comes after %d time slices", slices)
	if slices > busy/2 {
		t.Error("the check has waited in the run queue")
	}
}

// The watchdog wakes no more readers than a round does, and only as many as the run queue can keep in order.
func TestWatchdogLimitsTheReads(t *testing.T) {
	for runnable, want := range map[int64]int{1: RoundReads, maxRunnable - 5: 5, 1000: 0} {
		r := newRig(t, false)
		completed := 0
		for range 1000 {
			r.filled = append(r.filled, func() { completed++ })
		}
		if r.receiveIfNeglected(runnable); completed != want {
			t.Errorf("beside %d runnable goroutines it has completed %d reads, want %d", runnable, completed, want)
		}
	}
}
