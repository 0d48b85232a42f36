package hal

import (
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/sched"
)

// A sleeper polls after short sleeps, and backs off if polling finds nothing.
func TestBusyPoll(t *testing.T) {
	b := newBusyPoll()
	tries := func(sleeps int, sleep time.Duration, found bool) (n int) {
		for range sleeps {
			if b.shouldPoll() {
				n++
				if b.backoff.End(found); found {
					continue
				}
			}
			b.sleeps.Waited(sleep)
		}
		return n
	}
	if n := tries(1000, time.Millisecond, false); n != 0 {
		t.Errorf("%d times after long sleeps", n)
	}
	if n := tries(sched.LongStreak+100, sched.ShortWait/2, true); n != 100 {
		t.Errorf("%d times of 100 where packets always come", n)
	}
	if n := tries(2000, sched.ShortWait/2, false); n < 5 || n > 12 {
		t.Errorf("%d times of 2000 without a result", n)
	}
	if n := tries(3000, sched.ShortWait/2, true); n == 0 {
		t.Error("never again")
	}
	if n := tries(100, time.Second, false); n > 1 {
		t.Errorf("%d times when it is idle", n)
	}
}
