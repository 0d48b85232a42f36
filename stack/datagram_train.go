package stack

import (
	"runtime"
	"sync/atomic"
	"time"

	"github.com/ringtail-net/ringtail/internal/backoff"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
)

// A train is datagrams that a program writes one by one in quick succession, as QUIC does, or the handlers of a DNS server.
// They are deferred writes (deferredWork): they share a doorbell, and a GSO packet if they can.
//
// Unlike with other deferred writes, nothing indicates that another call will follow. So the first deferred datagram wakes the
// leader or the background poller, which yields to the writers and then runs a turn. If a writer goes on to compute while no
// other CPU is free, that turn waits until Go preempts the writer. The heuristic backs off after such a delay.
//
// The turn guards all fields except due.
type train struct {
	length    int          // writes in quick succession
	lastWrite int64        // in ns of the clock
	due       atomic.Int64 // when the deferred datagrams have waited for maxPostDelay; 0: there are none
	backoff   backoff.Backoff
}

const (
	trainGap  = int64(10 * time.Microsecond) // the longest pause between the writes that begin a train
	trainHead = 3                            // so many writes are sent at once: waking a goroutine costs more than a doorbell
)

// trainBackoff counts writes that would have been deferred.
var trainBackoff = backoff.Backoff{Min: 64, Max: 1 << 14}

// add records a write, and reports whether it continues a train.
func (t *train) add(now int64) bool {
	pause := now - t.lastWrite
	if t.lastWrite = now; t.due.Load() != 0 {
		return true
	}
	if t.length++; pause > trainGap {
		t.length = 1
	}
	return t.length > trainHead && t.backoff.Try()
}

// sent records that the deferred writes are sent now.
func (t *train) sent(clock *timers.Clock) {
	if t.due.Load() != 0 {
		t.due.Store(0)
		t.backoff.End(clock.Present()-t.lastWrite < maxPostDelay)
	}
}

// extendTrain reports whether the datagram that was just written waits for the next ones. The caller holds the turn.
func (e *engine) extendTrain(now int64) bool {
	t := &e.datagrams.train
	if !e.deferred.allowed.Load() || !t.add(now) {
		return false
	}
	if !e.deferred.addWrite(now) {
		t.due.Store(0) // no success for the backoff: only the end of a burst can be late
		return false
	}
	if t.due.Load() == 0 {
		if t.due.Store(now + maxPostDelay); e.clock.LeaderSleeps() {
			e.waiting.sleeper.Wake()
		} else {
			e.waiting.group.WakePoller()
		}
	}
	return true
}

// awaitTrain lets the writers of a train finish it, unless it is overdue, and then makes the next turn due. The caller is a
// goroutine that extendTrain may have woken. It does not hold the turn.
func (e *engine) awaitTrain() {
	if due := e.datagrams.train.due.Load(); due != 0 {
		if e.clock.Nanos() < due {
			runtime.Gosched()
		}
		e.due.add(dueWrites)
	}
}
