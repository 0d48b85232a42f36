package throttle

import (
	"testing"
	"time"
)

func TestCounter(t *testing.T) {
	var c Counter
	for _, step := range []struct {
		at           time.Duration
		events, want uint64
	}{
		{0, 0, 0},
		{time.Second, 1, 1},
		{2 * time.Second, 5, 0},
		{Interval, 1, 0},
		{Interval + time.Second, 1, 7},
		{Interval + 2*time.Second, 2, 0},
		{time.Hour, 0, 2},
		{2 * time.Hour, 0, 0},
	} {
		if got := c.Add(time.Unix(0, 0).Add(step.at), step.events); got != step.want {
			t.Errorf("Add of %d events at %v = %d, want %d", step.events, step.at, got, step.want)
		}
	}
}
