package stack

import (
	"errors"
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/backoff"
	"github.com/ringtail-net/ringtail/internal/leader"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
)

// waiting is how the goroutines of a core wait for its devices between turns. All its methods and atomic fields are for any goroutine.
type waiting struct {
	sleeper     hal.Sleeper
	blocker     hal.ThreadBlocker // the sleeper, with Config.BlockThread; otherwise nil
	group       *leader.Group     // waiters of the APIs, callers of Sleep, and the background poller
	patient     bool              // the poller leads soon after a leader has left, so that leader may leave the role open
	pollerEnded chan struct{}
	noLeader    atomic.Bool // set by Close after engine.closed: no goroutine leads any more

	// woken is true if a Wake has not ended a Sleep yet. The sleeper cannot hold this, because the background poller waits
	// there too, and would consume it.
	woken atomic.Bool

	receivedAt atomic.Int64 // about when a turn last received, in ns of the clock

	receivesFirst bool            // receiving takes no system call: see receiveFirst
	firstTurns    backoff.Backoff // of receiveFirst; guarded by the turn
	looker        hal.Looker      // nil, or the only queue, if it is polled: see spin
	looking       sync.Mutex      // held during a call of looker or a wait of sleeper, which calls it too
}

func (w *waiting) init(cfg Config, t leaderTurner, allRan func()) (err error) {
	devices := convertAll(cfg.Interfaces, func(i Interface) hal.Device { return i.Device })
	if w.sleeper, err = hal.NewSleeper(devices...); err != nil {
		return err
	}
	w.pollerEnded, w.firstTurns = make(chan struct{}), backoff.Backoff{Min: 2, Max: 256}
	w.patient = cfg.Sim == nil && slices.ContainsFunc(devices, isOutside)
	if w.receivesFirst = cfg.Sim == nil && !slices.ContainsFunc(devices, hasDescriptor); w.receivesFirst {
		w.looker = onlyLooker(devices)
	}
	if cfg.BlockThread {
		w.blocker, _ = w.sleeper.(hal.ThreadBlocker)
	}
	w.group = leader.New(leader.Config{Turner: t, Open: w.patient, Eager: cfg.Cores > 1, AllRan: allRan})
	return nil
}

// requestTurn makes the leader or the background poller run a turn.
func (w *waiting) requestTurn() {
	w.sleeper.Wake()
	w.group.WakePoller()
}

// leaderTurner is an engine as its leader drives it.
type leaderTurner struct{ e *engine }

func (t leaderTurner) Turn() bool { return t.e.runAfterSleep() }

func (t leaderTurner) Sleep(deadline time.Time) error {
	e := t.e
	if e.waiting.blocker != nil && !e.waiting.group.HasFollowers() { // they may need the processor
		e.waiting.blocker.BlockThread()
	} else if e.expectsOps() {
		e.waiting.group.Yield()
	}
	if e.waiting.noLeader.Load() {
		return net.ErrClosed
	}
	err := e.sleep(deadline)
	if errors.Is(err, hal.ErrClosed) {
		return net.ErrClosed // the error of a closed host, instead of the sleeper's
	}
	return err
}

func (t leaderTurner) Wake() { t.e.waiting.sleeper.Wake() }

// hasDescriptor reports whether a device signals received packets by a descriptor.
func hasDescriptor(d hal.Device) bool {
	rx, _, err := d.Queue(0)
	_, pollable := hal.As[hal.Pollable](rx)
	return err == nil && pollable
}

// isOutside reports whether the packets of a device come from outside of the process, so that no synctest bubble has it.
func isOutside(d hal.Device) bool {
	rx, _, err := d.Queue(0)
	_, looks := hal.As[hal.Looker](rx)
	return err == nil && looks || hasDescriptor(d)
}

// expectsOps reports whether a goroutine should yield before it sleeps, so that those that were just woken submit their next op.
// If the op is a write, its segment carries the delayed acknowledgement. The posted ops are executed with it.
func (e *engine) expectsOps() bool {
	return e.deferred.acks.Load() || e.mailbox.count.Load() > 0 || e.deferred.writes.Load()
}

// sleep waits until a turn has work, or until the deadline; the zero time is none. The caller is
// the leader, and is not in a turn. The order ensures that no work is missed: sleep announces its
// deadline, and then checks for work. A goroutine that makes work checks that deadline afterwards
// (Timer.Reset, engine.post).
func (e *engine) sleep(deadline time.Time) error {
	until := int64(timers.Never)
	if !deadline.IsZero() {
		until = e.clock.Offset(deadline)
	}
	defer e.clock.EndSleep()
	until = e.clock.BeginSleep(until)
	if e.needsTurn() || e.deferred.needsTurn() {
		e.clock.EndSleep() // turns may defer work again: this goroutine runs the next one
		// Trying the lock again and again would take the CPU that the turn of another goroutine may need.
		e.turn.Lock()
		e.turn.Unlock() //lint:ignore SA2001 only the wait matters
		e.runPending()  // posted ops are executed before the next packets are received
		return nil
	}
	if e.steer.TakeAwaitsOthers() {
		for _, other := range e.all {
			if other != e { // its poller might stand by for a goroutine that waits here instead
				other.waiting.group.PromoteIfOpen()
			}
		}
	}
	var wake time.Time
	if until != timers.Never {
		wake = e.clock.Time(until)
	}
	e.waiting.looking.Lock()
	err := e.waiting.sleeper.Wait(wake)
	e.waiting.looking.Unlock()
	e.awaitTrain()
	return err
}

// poll is the background poller. It leads while no caller does, so that packets and timers are
// processed.
func (e *engine) poll() {
	defer close(e.waiting.pollerEnded)
	sleep := func() error { return e.sleep(time.Time{}) }
	for !e.waiting.noLeader.Load() {
		slept, err := e.waiting.group.StandBy(sleep)
		switch {
		case err != nil:
			return // the sleeper is closed, and so is the host
		case slept:
			// While followers are signalled the poller stands by instead, for their deferred writes.
			if e.runAfterSleep(); e.expectsOps() && !e.waiting.group.HasSignalledFollowers() {
				runtime.Gosched()
			}
		default:
			e.awaitTrain()
			if e.devicesAreNeglected() {
				e.due.add(dueReceive)
			}
			e.runPending()
		}
	}
}

// devicesAreNeglected reports whether the poller has to receive although it stands by. Goroutines
// that keep waking each other can take turns as the leader without ever sleeping or receiving. They
// also keep Go's scheduler from noticing that the devices of a sleeping leader are ready.
func (e *engine) devicesAreNeglected() bool {
	if e.clock.LeaderSleeps() && !e.waiting.group.HasSignalledFollowers() {
		return false
	}
	return e.clock.Nanos()-e.waiting.receivedAt.Load() >= int64(leader.PollerDelay)
}

// noteReceive records that a turn receives from the devices. The record is coarse, which saves most
// turns an atomic store.
func (w *waiting) noteReceive(now int64) {
	if now-w.receivedAt.Load() >= int64(leader.PollerDelay/4) {
		w.receivedAt.Store(now)
	}
}
