package leader

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"
)

// These tests count the switches of goroutines that the heuristics save.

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
			g.Poll(func() bool { return true })
		}
	})
}

// A signallingDevice signals a waiter in each turn.
type signallingDevice struct {
	*device
	signal func()
}

func (d signallingDevice) Turn() bool {
	d.signal()
	return true
}

// A leader whose turn was for a follower leaves the role to that follower, whose next packet then wakes no other goroutine.
func TestLeaderLeavesTheRoleToTheGoroutineItHasWoken(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1)) // the follower must not run before the leader has decided
	synctest.Test(t, func(t *testing.T) {
		d := &device{t: t, wakes: make(chan struct{}, 1)}
		g := New(Config{Open: true})
		var active *Waiter
		g.Turner = signallingDevice{d, func() { g.Signal(active) }}
		time.Sleep(time.Second)
		idle, idleDone := wait(g)
		active, done := wait(g)
		d.Wake()
		<-done
		active, done = wait(g)
		if !leads(g, active) {
			t.Error("the idle goroutine still leads")
		}
		g.Signal(idle)
		g.Signal(active)
		<-idleDone
		<-done
	})
}
