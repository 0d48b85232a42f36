package ringtailtest_test

import (
	"net"
	"os"
	"os/signal"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/ringtailtest"
)

var timers = sync.Pool{New: func() any { return time.NewTimer(time.Hour) }}

// usePooledTimer waits as fasthttp's client does.
func usePooledTimer() {
	timer := timers.Get().(*time.Timer)
	timer.Reset(time.Millisecond)
	<-timer.C
	timers.Put(timer)
}

func inThreeRuns(f func(*testing.T)) func(*testing.T) {
	return func(t *testing.T) {
		ringtailtest.Link{Seeds: 3}.Run(t, func(t *testing.T, _ *ringtailtest.Network) { f(t) })
	}
}

// Each of these uses channels or timers that the whole process shares. It needs a process of its own,
// because only the first use creates them.
var globals = []mistake{
	{name: "pooled timer", test: func(t *testing.T) {
		usePooledTimer() // as the tests before and after might
		inThreeRuns(func(*testing.T) { usePooledTimer() })(t)
		usePooledTimer()
	}},
	{name: "pooled timer in parallel tests", test: func(t *testing.T) {
		// The pool is empty when a run begins, so it takes two runs at once to share a timer.
		var running atomic.Int32
		for range 4 {
			t.Run("", func(t *testing.T) {
				t.Parallel()
				inThreeRuns(func(t *testing.T) {
					defer running.Add(-1)
					if running.Add(1) > 1 {
						t.Error("two runs overlap")
					}
					for range 1000 {
						usePooledTimer()
					}
				})(t)
			})
		}
	}},
	{name: "named port", test: inThreeRuns(func(*testing.T) { net.ResolveTCPAddr("tcp", ":http") })},
	{name: "signals", test: inThreeRuns(func(t *testing.T) {
		_, stop := signal.NotifyContext(t.Context(), os.Interrupt)
		defer stop()
		time.Sleep(time.Second)
	})},
}

func TestRunsShareNoChannelsOrTimers(t *testing.T) {
	if makeMistake(t, globals) {
		return
	}
	for _, g := range globals {
		t.Run(g.name, func(t *testing.T) {
			if out, err := child(t, g.name, "-test.parallel=4").CombinedOutput(); err != nil {
				t.Errorf("%v:\n%s", err, out)
			}
		})
	}
}
