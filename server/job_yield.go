package server

import (
	"time"

	"github.com/ringtail-net/ringtail/internal/base/backoff"
	"github.com/ringtail-net/ringtail/internal/base/hrtimer"
)

// A jobYield decides when a loop yields its P to the functions of Conn.Go. On a busy-polled device,
// the loop's wait polls for a while before it yields. Without a spare P, each start of a function
// and each of its writes would wait for that long.
type jobYield struct {
	yielder   backoff.Yielder
	isEnabled bool
	isDue     bool // the loop has started or resumed a function since the last yield
}

// init takes GOMAXPROCS and the number of loops. In virtual time a loop never yields, because that
// would change the run of a seed.
func (y *jobYield) init(now time.Time, procs, loops int) {
	y.isEnabled = procs <= loops && !hrtimer.IsVirtual(now)
}

// noteReady records that the job of a connection in phase p can run. The loop does not yield to a
// handshake, which computes for far longer than the loop polls.
func (y *jobYield) noteReady(p phase) {
	if y.isEnabled && p != handshaking {
		y.isDue = true
	}
}

// yield lets the ready jobs run.
func (y *jobYield) yield() {
	y.isDue = false
	y.yielder.Yield()
}
