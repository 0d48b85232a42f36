package stack

import (
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/loop"
)

// After a pause of the process, a core receives the frames that have waited in its devices before it runs the overdue
// timers. The timers would otherwise end connections whose ACKs have long arrived.

const (
	// minPause is how overdue a timer must be, in ns, to show that the process was paused.
	minPause = int64(20 * time.Millisecond)

	// These limits keep a flood from stopping the timers.
	maxCatchUpFrames = 1 << 15                       // the size of the largest ring
	maxPostponement  = int64(100 * time.Millisecond) // how long the timers wait for the readers of datagrams
)

// pauseRecovery is the state of catchUp. Its times are in ns of the clock.
type pauseRecovery struct {
	caughtUpAt     int64 // the timers that were due by then do not wait again
	postponedUntil int64 // 0 unless the timers wait for the readers of datagrams
}

func (p *pauseRecovery) postponesTimers() bool { return p.postponedUntil != 0 }

// catchUp empties the devices after a pause, and reports whether the timers may run. A device holds more datagrams than
// a socket. So if the program is reading datagrams, catchUp first postpones the timers, and lets the following turns
// receive at the pace of the readers.
func (e *engine) catchUp(now int64) (done bool) {
	wasPostponed := e.pause.postponesTimers()
	if wasPostponed {
		if now < e.pause.postponedUntil && e.loop.Has(loop.Receive|loop.DeferredFrames) {
			return false
		}
		e.postponeTimers(0)
	} else if !e.wasPaused(now) {
		return true
	}
	defer e.completeReads(now)
	for total, hasMore := 0, true; hasMore && total < maxCatchUpFrames; total += turnFrames {
		if !wasPostponed && e.loop.Has(loop.UnreadDatagrams) {
			e.postponeTimers(now + maxPostponement)
			return false
		}
		_, hasMore = e.receive(false)
		e.processTCP()
	}
	e.pause.caughtUpAt = e.clock.Nanos() // the time that a flood has just taken is no further pause
	return true
}

// wasPaused reports whether the first timer shows a pause after which the core has not caught up yet.
func (e *engine) wasPaused(now int64) bool {
	first := e.clock.Next()
	return e.loop.Patient() && now-first >= minPause && first > e.pause.caughtUpAt
}

func (e *engine) postponeTimers(until int64) {
	e.pause.postponedUntil = until
	e.clock.Postpone(until)
}
