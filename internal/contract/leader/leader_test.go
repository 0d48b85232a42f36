package leader

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A device is a Turner in which one goroutine at a time may sleep.
type device struct {
	t      *testing.T
	asleep atomic.Bool
	wakes  chan struct{}
}

func (d *device) Turn() bool { return true }

func (d *device) Sleep(time.Time) error {
	if d.asleep.Swap(true) {
		d.t.Error("two goroutines sleep in the Turner")
	}
	<-d.wakes
	d.asleep.Store(false)
	return nil
}

func (d *device) Wake() {
	select {
	case d.wakes <- struct{}{}:
	default:
	}
}

// newPolledGroup returns a group with a background poller, which ends with the test.
func newPolledGroup(t *testing.T, open bool) (g *Group, d *device) {
	d = &device{t: t, wakes: make(chan struct{}, 1)}
	g = New(Config{Turner: d, Open: open})
	var over atomic.Bool
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		for !over.Load() {
			g.StandBy(func() error { return d.Sleep(time.Time{}) })
		}
	}()
	t.Cleanup(func() {
		over.Store(true)
		g.Close()
		d.Wake()
		<-ended
	})
	synctest.Wait() // the poller leads
	return g, d
}

// wait starts a goroutine that waits. It returns the waiter, and a channel with the result of Wait.
func wait(g *Group) (w *Waiter, done chan error) {
	w, done = new(Waiter), make(chan error, 1)
	w.Reset()
	go func() { done <- g.Wait(context.Background(), w, 0) }()
	synctest.Wait()
	return w, done
}

func leads(g *Group, w *Waiter) bool {
	synctest.Wait()
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.leader == w
}

// A waiter leads at once. The background poller leads when no waiter has led for a while.
func TestPollerLeadsWithoutWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, d := newPolledGroup(t, false)
		if !leads(g, &g.poller) {
			t.Fatal("the poller does not lead at first")
		}
		for range 3 {
			begin := time.Now()
			w, done := wait(g)
			if !leads(g, w) || !d.asleep.Load() || time.Since(begin) != 0 {
				t.Error("the waiter does not lead at once")
			}
			g.Signal(w)
			if err := <-done; err != nil || d.asleep.Load() {
				t.Errorf("Wait: %v; asleep %v", err, d.asleep.Load())
			}
			time.Sleep(3 * PollerDelay)
			if !leads(g, &g.poller) {
				t.Error("the poller does not lead after the waiter")
			}
		}
	})
}

// A leader that leaves promotes the follower that waits for longest.
func TestLeaderPromotes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := newPolledGroup(t, false)
		var ws [3]*Waiter
		var done [3]chan error
		for i := range ws {
			ws[i], done[i] = wait(g)
		}
		for i, w := range ws {
			if !leads(g, w) {
				t.Errorf("waiter %d does not lead", i)
			}
			g.Signal(w)
			<-done[i]
		}
	})
}

// The leader does not sleep in the Turner until the followers that it has woken have run, but its own signal reaches it.
func TestLeaderYieldsToSignalledFollowers(t *testing.T) {
	for _, signalsLeader := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			g, d := newPolledGroup(t, false)
			g.AllRan = func() {}
			first, over := wait(g)
			follower, last := wait(g)
			g.signalledFollowers.Add(1) // one that has no processor yet
			if d.Wake(); !leads(g, first) || d.asleep.Load() {
				t.Error("the leader does not yield")
			}
			if signalsLeader {
				g.Signal(first)
				<-over
			}
			g.Signal(follower) // it runs in place of that one, so the count never reaches 0
			if <-last; !signalsLeader {
				if synctest.Wait(); !d.asleep.Load() {
					t.Error("the leader does not sleep after a follower has run")
				}
				g.Signal(first)
				<-over
			}
		})
	}
}

// signalStarved counts a follower as signalled that gets no CPU. The result lets it run.
func signalStarved(g *Group) (run func()) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !g.count() {
		return nil
	}
	return func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.ran()
	}
}

// The poller sleeps while one waiter leads for long. An op that is deferred then must not depend on the followers alone.
func TestPollerStandsByForDeferredOps(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := New(Config{AllRan: func() {}})
		g.leader = new(Waiter)
		var rounds atomic.Int64
		go func() {
			for rounds.Load() < 2 {
				g.StandBy(nil)
				rounds.Add(1)
			}
		}()
		time.Sleep(time.Second)
		if signalStarved(g); rounds.Load() != 0 || !g.MayDefer() {
			t.Errorf("the poller had %d rounds before, or the op may not wait", rounds.Load())
		}
		time.Sleep(PollerDelay)
		if synctest.Wait(); rounds.Load() != 2 { // the first one may come before the op is queued
			t.Errorf("the poller had %d rounds after the op", rounds.Load())
			rounds.Store(2)
			g.WakePoller()
		}
	})
}

// The poller parks while one waiter leads for long. It has to stand by again once the role changes
// hands, because waiters that keep signalling each other may never leave the role vacant.
func TestPollerStandsByAfterAPromotion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := newPolledGroup(t, false)
		pollerIsParked := func() bool {
			synctest.Wait()
			g.mu.Lock()
			defer g.mu.Unlock()
			return g.pollerParked
		}
		first, firstDone := wait(g)
		second, secondDone := wait(g)
		time.Sleep(3 * PollerDelay)
		if !pollerIsParked() {
			t.Error("the poller does not park while one waiter leads")
		}

		g.Signal(first)
		<-firstDone
		if !leads(g, second) || pollerIsParked() {
			t.Error("the poller does not stand by after a promotion")
		}
		time.Sleep(3 * PollerDelay)
		if !pollerIsParked() {
			t.Error("the poller does not park again")
		}
		g.Signal(second)
		<-secondDone
	})
}

// A long batch of short calls goes on deferring them. A goroutine that computes ends that, also for the next batches.
func TestDeferringBacksOffAfterAGap(t *testing.T) {
	for _, gap := range []time.Duration{maxCallGap / 2, maxCallGap} {
		synctest.Test(t, func(t *testing.T) {
			g := New(Config{AllRan: func() {}})
			run := signalStarved(g)
			time.Sleep(time.Second) // the turn that has signalled the follower delays no op
			deferred := 0
			for ; deferred < 100 && g.MayDefer(); deferred++ {
				time.Sleep(gap)
			}
			run()
			if goesOn := signalStarved(g) != nil; goesOn != (gap < maxCallGap) || goesOn != (deferred == 100) {
				t.Errorf("with gaps of %v, %d ops were deferred, and the next follower counts: %v", gap, deferred, goesOn)
			}
		})
	}
}

// A host with many busy connections always has signalled followers. After one pause it defers calls
// again, but not while goroutines compute between their few calls.
func TestDeferringResumesAfterAPause(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g := New(Config{AllRan: func() {}})
		signalStarved(g)
		deferredAfterPause := func(calls int) (deferred int) {
			time.Sleep(maxCallGap)
			for range calls {
				if g.MayDefer() {
					deferred++
				}
			}
			return deferred
		}
		deferredAfterPause(1)
		for range 20 {
			if n := deferredAfterPause(4); n != 0 {
				t.Fatalf("%d calls wait for a goroutine that computes", n)
			}
		}
		if n := deferredAfterPause(1000); n != 999-callsToResume {
			t.Errorf("%d of 1,000 calls were deferred after a pause", n)
		}
	})
}

// If the role was left open, the next waiter becomes the leader, or a follower after PollerDelay.
func TestOpenRole(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := newPolledGroup(t, true)
		first, over := wait(g)
		follower, last := wait(g)
		time.Sleep(3 * PollerDelay) // the poller parks
		g.Signal(first)
		<-over
		if !leads(g, nil) {
			t.Error("the role is not open")
		}
		next, over := wait(g)
		if !leads(g, next) {
			t.Error("the next waiter does not lead")
		}
		g.Signal(next)
		<-over
		time.Sleep(3 * PollerDelay)
		if !leads(g, follower) {
			t.Error("the follower does not lead after PollerDelay")
		}
		g.Signal(follower)
		<-last
	})
}

// A goroutine outside of Wait can take the role of the poller, but not of another goroutine.
func TestLead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, d := newPolledGroup(t, false)
		sleep := func() error { return d.Sleep(time.Time{}) }
		slept := make(chan bool, 1)
		go func() { led, _ := g.Lead(sleep); slept <- led }()
		if !leads(g, &g.caller) {
			t.Error("the poller does not leave")
		}
		if led, _ := g.Lead(sleep); led {
			t.Error("two lead")
		}
		w, done := wait(g)
		d.Wake()
		if !<-slept || !leads(g, w) {
			t.Error("a waiter does not follow")
		}
		g.Signal(w)
		<-done
	})
}
