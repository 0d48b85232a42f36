package api

import (
	"testing"
	"time"
)

// However many loops poll, together they take the scheduler's lock about as often as one loop does.
func TestIdleLoopsShareTheChecksOfTheScheduler(t *testing.T) {
	for _, loops := range []uint64{1, 8, 64} {
		var y yieldPolicy
		now := time.Unix(1e9, 0)
		y.decide(now, schedulerState{procs: loops + 3, running: loops})
		pause := y.checkAt.Sub(now)
		if forAll := pause / time.Duration(loops); forAll < checkInterval*3/4 || forAll > checkInterval || pause > yieldInterval {
			t.Errorf("each of %d loops checks every %v", loops, pause)
		}
	}
}
