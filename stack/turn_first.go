package stack

import (
	"runtime"

	"github.com/ringtail-net/ringtail/hal"
)

// A goroutine that would wait for packets first tries to receive them. If that succeeds, it has needed no op, no waiter
// and no election of a leader.

type firstReceiver struct{ e *engine }

// Receive implements direct.Transport.
func (r firstReceiver) Receive() {
	if r.e.waiting.receivesFirst && !r.receive(false) && r.e.spin() {
		r.receive(true)
	}
}

// receive returns true if a segment has come, or if another goroutine is in a turn and may receive it.
func (r firstReceiver) receive(arrived bool) bool {
	if !r.e.turn.TryLock() {
		return true
	}
	defer r.e.leave()
	return r.e.receiveFirst(arrived)
}

// receiveFirst runs a turn, and reports whether a segment has come. If none has, the next calls do nothing, unless their
// caller knows that a frame has arrived. The caller holds the turn.
func (e *engine) receiveFirst(arrived bool) bool {
	if !e.waiting.receivesFirst || e.closed || !arrived && !e.waiting.firstTurns.Try() || !e.waiting.group.Touch() {
		return false
	}
	before := e.flows.PacketsIn()
	e.runTurn(beforeWait)
	came := e.flows.PacketsIn() != before
	if !arrived {
		e.waiting.firstTurns.End(came)
	}
	return came
}

// maxSpins is how often spin polls. Over memif that lasts longer than a peer needs to answer.
const maxSpins = 100

// spin polls a device that asks for no pause between polls, and reports whether a frame has arrived. It gives up if the
// host has other work, or a leader.
func (e *engine) spin() (arrived bool) {
	return e.waiting.looker != nil && e.waiting.group.Poll(e.look)
}

func (e *engine) look() bool {
	for i := 0; i < maxSpins && !e.hasWork() && !e.deferred.needsTurn() && e.waiting.looking.TryLock(); i++ {
		ready, pause := e.waiting.looker.Look()
		if e.waiting.looking.Unlock(); ready || pause > 0 {
			return ready
		}
		if i == 0 && e.waiting.blocker == nil {
			runtime.Gosched() // before the answer can arrive, so that the yield does not delay it
		}
	}
	return false
}

// onlyLooker returns the queue of a host that has only one, if that has to be polled. Otherwise it returns nil.
func onlyLooker(devices []hal.Device) hal.Looker {
	if len(devices) != 1 || devices[0].Info().Queues != 1 {
		return nil
	}
	rx, _, _ := devices[0].Queue(0)
	if _, notifies := hal.As[hal.Notifier](rx); notifies {
		return nil
	}
	l, _ := hal.As[hal.Looker](rx)
	return l
}
