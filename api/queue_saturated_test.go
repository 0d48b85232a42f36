package api_test

import (
	"context"
	"runtime"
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

// The loop keeps the only P, so no other goroutine can run its timers.
func TestSaturatedLoopRunsItsTimers(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	for _, k := range []kind{{name: "stack", make: netstack}, {name: "kernel", make: onKernel}} {
		transport, other, _ := k.make(t)
		defer other.Close()
		lib := api.New(transport, api.Config{})
		defer lib.Exit()
		var out [1]api.Completion
		for call, next := range map[string]func(...api.Token){
			"WaitNext": func(...api.Token) { must1(lib.WaitNext(ctx, out[:])) },
			"Poll":     func(...api.Token) { lib.Poll(out[:]) },
			"WaitAny":  func(tokens ...api.Token) { _, out[0], _ = lib.WaitAny(ctx, tokens) },
		} {
			timer := must1(lib.Timer(0, time.Millisecond))
			due, late := time.Now().Add(time.Millisecond), 0
			for out[0].Token != timer {
				next(timer, must1(lib.Timer(0, 0)))
				if time.Now().After(due) {
					late++
				}
			}
			if late > 16 {
				t.Errorf("%s, %s: %d completions have overtaken a timer that was due", k.name, call, late)
			}
			drain(lib)
		}
	}
}
