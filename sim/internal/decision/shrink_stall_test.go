package decision

import (
	"testing"
	"time"
)

// A sleeper is a Program that fails if its second stall lasts at least as long as its sleep.
type sleeper struct {
	sleep time.Duration
	runs  int // that are left
}

func (p *sleeper) Fails(ds []Decision) ([]Decision, bool) {
	p.runs--
	return ds, ds[1].delay() >= p.sleep
}

func (p *sleeper) AllFrames([]Decision) []Decision { return nil }
func (p *sleeper) More() bool                      { return p.runs > 0 }

func TestShortenStalls(t *testing.T) {
	stalls := []Decision{
		Stall{Kind: Delayed, Duration: 7}.decision(0),
		Stall{Kind: Preempted, Duration: MaxLongStall}.decision(0),
	}
	for _, sleep := range []time.Duration{0, 10 * time.Microsecond, time.Millisecond, MaxLongStall} {
		least, done := ShortenStalls(stalls, &sleeper{sleep, 8})
		want := max(sleep, briefStall)
		if got := LongestStall(least); !done || got < want || got > want+want/8 || least[0].delay() <= 0 {
			t.Errorf("a sleep of %v leaves %v, and done is %t", sleep, least, done)
		}
	}
	if least, done := ShortenStalls(stalls, &sleeper{time.Millisecond, 2}); done || LongestStall(least) < time.Millisecond {
		t.Errorf("two runs leave %v, and done is %t", least, done)
	}
}
