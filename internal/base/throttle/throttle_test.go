package throttle

import (
	"sync"
	"sync/atomic"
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

func TestConcurrentEventsGiveOneLine(t *testing.T) {
	var c Counter
	var lines, logged atomic.Uint64
	var adding sync.WaitGroup
	now := time.Now()
	for range 4 {
		adding.Go(func() {
			for range 1000 {
				count := c.Add(now, 1)
				lines.Add(min(count, 1))
				logged.Add(count)
			}
		})
	}
	adding.Wait()
	if total := logged.Load() + c.Add(now.Add(Interval), 0); lines.Load() != 1 || total != 4000 {
		t.Errorf("%d lines, and %d of 4000 events", lines.Load(), total)
	}
}
