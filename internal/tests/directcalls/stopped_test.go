package directcalls

import (
	"math"
	"reflect"
	"sync/atomic"
	"testing"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// openStoppable is openPairWith, and also returns a function that stops the pollers and the timers
// of the host under test. Until the test ends, no core is busy then and no call finds other work
// to do, so a call never falls back to a slower path.
func openStoppable(t *testing.T, cfg ringtail.Config) (own, peer *ringtail.Host, stopCores func()) {
	var stops atomic.Bool
	var stopped atomic.Int32
	own, peer = openPairWith(t, cfg, polledDevice{isPointToPoint: true, onLook: func() {
		if stops.Load() {
			stopped.Add(1)
			<-t.Context().Done()
		}
	}})
	return own, peer, func() {
		stops.Store(true)
		testenv.WaitUntil(t, "all pollers stop", func() bool { return int(stopped.Load()) == cfg.Cores })
		for _, c := range clocksOf(own) {
			c.Postpone(math.MaxInt64)
			t.Cleanup(func() { c.Postpone(0) })
		}
	}
}

// A clock holds the timers of a core. Postpone keeps them from causing turns.
type clock interface{ Postpone(until int64) }

// clocksOf reads private fields, so that the stack need not export anything for these tests.
func clocksOf(host *ringtail.Host) (clocks []clock) {
	cores := reflect.ValueOf(host).Elem().FieldByName("stack").Elem().Elem().FieldByName("all")
	for i := range cores.Len() {
		c := cores.Index(i).Elem().FieldByName("clock")
		clocks = append(clocks, reflect.NewAt(c.Type().Elem(), c.UnsafePointer()).Interface().(clock))
	}
	return clocks
}
