package api_test

import (
	"context"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// In these tests each completion starts a timer that completes at once, so the loop never waits.

func TestSaturatedLoopEndsWithItsContext(t *testing.T) {
	const outstanding, endless = 3000, 10_000
	for _, test := range []struct {
		name        string
		endsBefore  bool
		least, most int
	}{
		{"canceled in the loop", false, 1 + outstanding, 1 + outstanding + 1024},
		{"canceled before the loop", true, endless, endless},
	} {
		lib := api.New(api.NewMemory(), api.Config{})
		defer lib.Exit()
		for range outstanding {
			must1(lib.Timer(0, 0))
		}
		ctx, cancel := context.WithCancel(ctx)
		defer cancel()
		if test.endsBefore {
			cancel()
		}
		n := 0
		var err error
		for _, err = range lib.Completions(ctx) {
			if err != nil || n == endless {
				break
			}
			n++
			must1(lib.Timer(0, 0))
			cancel()
		}
		if n < test.least || n > test.most || (err == context.Canceled) == test.endsBefore {
			t.Errorf("%s: %d completions and then %v, want %d to %d", test.name, n, err, test.least, test.most)
		}
		if n, err := lib.WaitNext(ctx, make([]api.Completion, endless)); n < outstanding-1 {
			t.Errorf("%s: WaitNext returns %d of the remaining completions: %v", test.name, n, err)
		}
	}
}

// The transport never calls the timer of the alarm, as if the loop kept the only P.
func TestSaturatedLoopRunsItsTimers(t *testing.T) {
	var out [1]api.Completion
	for call, next := range map[string]func(*api.LibOS, ...api.Token){
		"WaitNext": func(l *api.LibOS, _ ...api.Token) { must1(l.WaitNext(ctx, out[:])) },
		"Poll":     func(l *api.LibOS, _ ...api.Token) { l.Poll(out[:]) },
		"WaitAny":  func(l *api.LibOS, tokens ...api.Token) { _, out[0], _ = l.WaitAny(ctx, tokens) },
	} {
		clock := &manualClock{now: time.Now()} // without a monotonic reading it would count as virtual time
		lib := api.New(clock, api.Config{})
		defer lib.Exit()
		timer := must1(lib.Timer(0, time.Millisecond))
		clock.advance(time.Millisecond)
		out[0] = api.Completion{}
		for late := 0; out[0].Token != timer; late++ {
			if late == 16 {
				t.Fatalf("%s: %d completions have overtaken a timer that was due", call, late)
			}
			next(lib, timer, must1(lib.Timer(0, 0)))
		}
	}
}
