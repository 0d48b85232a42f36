package stack

import (
	"errors"
	"net"
	"runtime"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/leader"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
)

func init() {
	leader.Of = func(transport any) *leader.Group {
		if h := hostOf(transport); h != nil {
			return h.leaderGroup
		}
		return nil
	}
}

// newLeaderGroup returns the group of goroutines that wait for the host: waiters of the APIs,
// callers of Sleep, and the background poller. On a patient host the poller leads soon after a leader has
// left, so that leader may leave the role open.
func (h *Host) newLeaderGroup(eager bool) *leader.Group {
	return leader.New(leader.Config{Turner: leaderTurner{h}, Open: h.patient, Eager: eager, AllRan: h.runPosted})
}

type leaderTurner struct{ *Host }

func (h leaderTurner) Sleep(deadline time.Time) error {
	if h.blocker != nil && !h.leaderGroup.HasFollowers() { // they may need the processor
		h.blocker.BlockThread()
	} else {
		h.yield()
	}
	if h.noLeader.Load() {
		return net.ErrClosed
	}
	err := h.sleep(deadline)
	if errors.Is(err, hal.ErrClosed) {
		return net.ErrClosed // the error of a closed host, instead of the sleeper's
	}
	return err
}

func (h leaderTurner) Wake() { h.sleeper.Wake() }

// Sleep implements api.Turner.
func (h *Host) Sleep(deadline time.Time) error {
	slept, err := h.leaderGroup.Lead(func() error {
		if h.woken.Swap(false) {
			return nil
		}
		defer h.woken.Store(false) // a Wake during this Sleep has ended it
		return leaderTurner{h}.Sleep(deadline)
	})
	if !slept {
		return api.ErrBusy
	}
	return err
}

// Patient implements api.Patient: it reports whether a leader may leave without choosing the next
// one, because the background poller leads after leader.PollerDelay. It returns false for a host
// whose devices are all in memory: such a host may be in a testing/synctest bubble, where the delay may never
// end.
func (h *Host) Patient() bool { return h.patient }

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

// yield lets goroutines that were just woken submit their next op before the caller sleeps. If the op
// is a write, its segment carries the delayed acknowledgement. The posted ops are executed with it.
func (h *Host) yield() {
	if h.deferred.acks.Load() || h.mailbox.count.Load() > 0 || h.deferred.writes.Load() {
		runtime.Gosched()
	}
}

// Wake implements api.Turner.
func (h *Host) Wake() {
	h.woken.Store(true)
	h.sleeper.Wake()
}

// sleep waits until a turn has work, or until the deadline; the zero time is none. The caller is
// the leader, and is not in a turn. The order ensures that no work is missed: sleep announces its
// deadline, and then checks for work. A goroutine that makes work checks that deadline afterwards
// (timer.Reset, Host.Post).
func (h *Host) sleep(deadline time.Time) error {
	until := int64(timers.Never)
	if !deadline.IsZero() {
		until = h.clock.Offset(deadline)
	}
	defer h.clock.EndSleep()
	until = h.clock.BeginSleep(until)
	if h.needsTurn() || h.deferred.needsTurn() {
		h.clock.EndSleep() // turns may defer work again: this goroutine runs the next one
		h.awaitTurn()
		return nil
	}
	if h.core != nil && reset(&h.core.awaitsOthers) {
		h.promoteOthers()
	}
	var wake time.Time
	if until != timers.Never {
		wake = h.clock.Time(until)
	}
	h.looking.Lock()
	defer h.looking.Unlock()
	return h.sleeper.Wait(wake)
}

// awaitTurn waits for the end of a turn that another goroutine runs, and then runs pending work.
// Trying the lock again and again would take the processor that the turn may need.
func (h *Host) awaitTurn() {
	h.turn.Lock()
	h.turn.Unlock() //lint:ignore SA2001 only the wait matters
	h.runPending()  // posted ops are executed before the next packets are received
}

// requestTurn makes the leader or the background poller run a turn.
func (h *Host) requestTurn() {
	h.sleeper.Wake()
	h.leaderGroup.WakePoller()
}

// poll is the background poller. It leads while no caller does, so that packets and timers are
// processed.
func (h *Host) poll() {
	defer close(h.pollerEnded)
	sleep := func() error { return h.sleep(time.Time{}) }
	for !h.noLeader.Load() {
		h.yield()
		slept, err := h.leaderGroup.StandBy(sleep)
		switch {
		case err != nil:
			return // the sleeper is closed, and so is the host
		case slept:
			h.Turn()
		default:
			h.runPending()
		}
	}
}
