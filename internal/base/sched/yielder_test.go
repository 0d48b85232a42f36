package sched

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestYielderPausesOnlyWhenYieldsAreSlow(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var y Yielder
		for i, step := range []struct {
			after, takes time.Duration
			want         bool
		}{
			{0, yieldBudget + maxExcess, true},
			{0, 0, true}, // which makes up for the next one
			{0, 2 * yieldBudget, true},
			{0, 2 * yieldBudget, true},
			{pauseFactor*2*yieldBudget - 1, 0, false},
			{1, time.Hour, true},
			{maxPause - 1, 0, false},
			{1, 0, true},
			{0, 0, true},
		} {
			time.Sleep(step.after)
			yielded := false
			y.call(func() {
				yielded = true
				time.Sleep(step.takes)
			})
			if yielded != step.want {
				t.Errorf("step %d: yielded is %t", i, yielded)
			}
		}
	})
}
