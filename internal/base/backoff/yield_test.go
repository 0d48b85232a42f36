package backoff

import (
	"testing"
	"testing/synctest"
	"time"
)

func TestYielderPausesOnlyAfterASlowYield(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var y Yielder
		for i, step := range []struct {
			after, takes time.Duration
			want         bool
		}{
			{0, slowYield - 1, true},
			{0, slowYield, true},
			{pauseFactor*slowYield - 1, 0, false},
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
