package leader

import (
	"testing"
	"testing/synctest"
	"time"
)

// These tests check the decisions by which the heuristics save switches of goroutines.

// While a caller receives before each wait, the poller does not lead. Otherwise each packet would wake it.
func TestTouchKeepsThePollerStandingBy(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := newPolledGroup(t, false)
		w, done := wait(g)
		g.Signal(w)
		<-done
		for i := range 100 {
			g.Touch()
			time.Sleep(PollerDelay / 3)
			if leads(g, &g.poller) {
				t.Fatalf("the poller leads after %d calls", i)
			}
		}
		if time.Sleep(3 * PollerDelay); !leads(g, &g.poller) {
			t.Error("the poller still stands by, long after the last call")
		}
	})
}

// With Eager, a packet for another group's goroutine does not wait for PollerDelay after the last caller has left.
func TestEagerPollerLeadsAtOnce(t *testing.T) {
	for _, eager := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			g, _ := newPolledGroup(t, false)
			g.Eager = eager
			w, done := wait(g)
			g.Signal(w)
			<-done
			if g.PromoteIfOpen(); leads(g, &g.poller) != eager {
				t.Errorf("Eager: %v: the poller leads: %v", eager, !eager)
			}
		})
	}
}

// A goroutine that polls for its packets does the leader's work, so an open role has not delayed anybody.
func TestPollingKeepsTheRoleOpen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := newPolledGroup(t, true)
		defer park(g)()
		time.Sleep(time.Second) // a role that is left open at time 0 does not count as open
		for i := range 10 {
			w, done := wait(g)
			g.Signal(w)
			<-done
			if !leads(g, nil) {
				t.Fatalf("the role is not open after %d waits", i)
			}
			time.Sleep(2 * maxOpen)
			g.Polled()
		}
	})
}

// A leader whose turn was for a follower leaves the role to that follower, whose next packet then wakes no other goroutine.
func TestLeaderLeavesTheRoleToTheGoroutineItHasWoken(t *testing.T) {
	for _, followerIsDue := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			d := &device{t: t, wakes: make(chan struct{}, 1)}
			g := New(Config{Turner: d, Open: true})
			idle, done := wait(g)
			g.Signal(&Waiter{blocked: followerIsDue}) // this waiter has no goroutine, so it stays due
			d.Wake()
			if leads(g, idle) == followerIsDue {
				t.Errorf("a follower is due: %v: the idle goroutine still leads: %[1]v", followerIsDue)
			}
			g.Signal(idle)
			<-done
		})
	}
}

// steppedDown returns a waiter whose last turn has woken a parked goroutine.
func steppedDown(g *Group, d *device) (idle *Waiter, done chan error) {
	idle, done = wait(g)
	park(g)()
	d.Wake()
	synctest.Wait()
	return idle, done
}

// An event loop without clients would otherwise keep the poller from running rounds for the net API.
func TestIdleLeaderStepsDown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, d := newPolledGroup(t, true)
		idle, done := steppedDown(g, d)
		if !leads(g, &g.poller) {
			t.Error("the poller does not lead")
		}
		g.TakeWoken()
		g.Signal(idle)
		if <-done; !g.TakeWoken() {
			t.Error("the poller would not yield to the waiter")
		}
		if idle.isParked {
			t.Error("the waiter would count as parked in its next wait")
		}
		busy, done := wait(g)
		if d.Wake(); !leads(g, busy) {
			t.Error("a waiter steps down although its turn has woken no parked goroutine")
		}
		g.Signal(busy)
		<-done
	})
}

// An event loop receives before it waits. If that has woken the net API's goroutines, it would yield
// to all of them as the leader, and its own clients would wait.
func TestWaiterDoesNotLeadForWokenGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := newPolledGroup(t, true)
		park(g)()
		w, done := wait(g)
		if !leads(g, &g.poller) {
			t.Error("the poller does not lead")
		}
		g.Signal(w)
		<-done
	})
}

// With Punctual, no packet waits for PollerDelay, although callers have just been active.
func TestPunctualPollerNeverStandsBy(t *testing.T) {
	for _, punctual := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			g := New(Config{Punctual: punctual})
			g.Touch()
			if led, _ := g.StandBy(func() error { return nil }); led != punctual {
				t.Errorf("Punctual: %v: the poller has led: %v", punctual, led)
			}
		})
	}
}
