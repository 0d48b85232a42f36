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
	go func() { done <- g.Wait(context.Background(), w) }()
	synctest.Wait()
	return w, done
}

func leads(g *Group, w *Waiter) bool {
	synctest.Wait()
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.leader == w
}

func isPollerParked(g *Group) bool {
	synctest.Wait()
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.pollerParked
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

// The poller parks while one waiter leads for long. It has to stand by again once the role changes
// hands, because waiters that keep signalling each other may never leave the role vacant.
func TestPollerStandsByAfterAPromotion(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := newPolledGroup(t, false)
		first, firstDone := wait(g)
		second, secondDone := wait(g)
		time.Sleep(3 * PollerDelay)
		if !isPollerParked(g) {
			t.Error("the poller does not park while one waiter leads")
		}

		g.Signal(first)
		<-firstDone
		if !leads(g, second) || isPollerParked(g) {
			t.Error("the poller does not stand by after a promotion")
		}
		time.Sleep(3 * PollerDelay)
		if !isPollerParked(g) {
			t.Error("the poller does not park again")
		}
		g.Signal(second)
		<-secondDone
	})
}

// Goroutines that keep signalling each other may neither elect a leader nor let it receive, so the
// poller must not park while one of them is about to run.
func TestPollerStandsByWhileAFollowerIsDue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := newPolledGroup(t, false)
		w, done := wait(g)
		g.Signal(&Waiter{blocked: true}) // this waiter has no goroutine, so it stays due
		time.Sleep(3 * PollerDelay)
		if isPollerParked(g) {
			t.Error("the poller has parked")
		}
		g.Signal(w)
		<-done
	})
}

// park starts a goroutine that parks, and returns the function that unparks it.
func park(g *Group) (unpark func()) {
	wakeUp := make(chan struct{}, 1)
	go g.Park(wakeUp)
	synctest.Wait()
	return func() { g.Unpark(wakeUp) }
}

// A parked goroutine does not wait for PollerDelay, whether it parks before or after the leader leaves.
func TestPollerLeadsAtOnceForParkedGoroutines(t *testing.T) {
	for _, parksFirst := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			g, _ := newPolledGroup(t, false)
			w, done := wait(g)
			if parksFirst {
				defer park(g)()
			}
			g.Signal(w)
			<-done
			if !parksFirst {
				synctest.Wait()
				defer park(g)()
			}
			if !leads(g, &g.poller) {
				t.Errorf("parks first: %v: the poller does not lead", parksFirst)
			}
		})
	}
}

// In virtual time the role is never left open, because a test would see its packets come late.
func TestPollerKeepsLeadingForParkedGoroutines(t *testing.T) {
	for _, open := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			g, d := newPolledGroup(t, open)
			receive := func() { // as a goroutine does that finds its packet, and so never waits
				g.Touch()
				d.Wake()
				synctest.Wait()
			}
			receive()
			defer park(g)()
			if receive(); leads(g, &g.poller) == open {
				t.Errorf("open: %v: the poller leads: %v", open, open)
			}
		})
	}
}

// While a waiter leads, a summoned poller would only split the packets that the waiter gathers.
func TestParkingLeavesThePollerAloneWhileAWaiterLeads(t *testing.T) {
	g := New(Config{})
	g.setLeader(new(Waiter))
	if g.beginPark(); g.summoned.Load() {
		t.Error("the poller is summoned beside a leader")
	}
	if g.promote(); !g.summoned.Load() {
		t.Error("the poller is not summoned when that leader leaves")
	}
}

// Only a leader learns that the Turner is closed, so a waiter that stayed parked would never return.
func TestWaiterThatSteppedDownLeadsAfterClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, d := newPolledGroup(t, true)
		idle, done := steppedDown(g, d)
		if g.Close(); !leads(g, idle) {
			t.Error("the waiter does not lead")
		}
		g.Signal(idle)
		<-done
	})
}

// Close wakes only the waiters that have already stepped down, so none may do so afterwards.
func TestNoWaiterStepsDownAfterClose(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, d := newPolledGroup(t, true)
		w, done := wait(g)
		g.Close()
		g.MarkWoken()
		if d.Wake(); !leads(g, w) {
			t.Error("the waiter has stepped down")
		}
		g.Signal(w)
		<-done
	})
}

func TestWaiterThatParksLeavesThePollerLeading(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := newPolledGroup(t, true)
		w := &Waiter{Parks: true}
		w.Reset()
		go g.Wait(t.Context(), w)
		if !leads(g, &g.poller) || g.TakeWoken() {
			t.Error("the poller has lost its role, or a goroutine counts as woken")
		}
		g.Signal(w)
		if synctest.Wait(); g.hasParked() || !g.TakeWoken() {
			t.Error("the signal has not unparked the waiter")
		}
	})
}

// A leader may leave the role open although goroutines are parked, but not again after they have waited.
func TestOpenRoleBacksOffForParkedGoroutines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		g, _ := newPolledGroup(t, true)
		defer park(g)()
		time.Sleep(time.Second) // a role that is left open at time 0 does not count as open
		for _, next := range []*Waiter{nil, &g.poller} {
			w, done := wait(g)
			g.Signal(w)
			<-done
			if !leads(g, next) {
				t.Errorf("the role is open: %v, want %v", g.leader == nil, next == nil)
			}
			time.Sleep(3 * PollerDelay)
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
