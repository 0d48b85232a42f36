package haltest

import (
	"fmt"
	"runtime"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
)

// blockLimit is how long a rule may go on without a new call of a queue. It is longer than guard, for which a rule
// may wait on purpose.
var blockLimit = guard + 5*time.Second

// A watchdog ends the test of a rule that hangs in a call of the device.
type watchdog struct {
	opened  chan hal.Device // the device under test; opening it may take any time
	called  chan struct{}   // a call of a queue has begun, or the rule has made progress
	blocked bool            // valid when the test has ended
}

// newWatchdog watches t until its last cleanup, because Close may block too.
func newWatchdog(t *testing.T) *watchdog {
	w := &watchdog{opened: make(chan hal.Device, 1), called: make(chan struct{}, 1)}
	stop, ended := make(chan struct{}), make(chan struct{})
	t.Cleanup(func() {
		close(stop)
		<-ended
	})
	go func() {
		defer close(ended)
		w.run(t, stop)
	}()
	return w
}

// progress restarts the time limit. A long rule that calls no queue calls it after each step, so
// that a busy machine is not mistaken for a call that blocks.
func (w *watchdog) progress() {
	select {
	case w.called <- struct{}{}:
	default:
	}
}

// run fails t if no call has begun for blockLimit, and closes the device, which ends most calls that block. If the
// test still hangs, run panics as go test does at its timeout: a goroutine cannot be ended from outside.
func (w *watchdog) run(t *testing.T, stop <-chan struct{}) {
	var dev hal.Device
	for {
		select {
		case <-stop:
			return
		case dev = <-w.opened:
		case <-w.called:
		case <-time.After(blockLimit):
			if dev == nil {
				continue
			}
			text := fmt.Sprintf("a call has not returned after %v\nthe rule: No call blocks; only the sleeper waits, until its deadline.\n\n%s", blockLimit, stacks())
			if w.blocked {
				panic(t.Name() + ": " + text)
			}
			w.blocked = true
			t.Error(text)
			go dev.Close()
		}
	}
}

// stacks returns the stacks of the other goroutines that are in this package.
func stacks() string {
	buf := make([]byte, 1<<20)
	others := strings.Split(string(buf[:runtime.Stack(buf, true)]), "\n\n")[1:]
	return strings.Join(slices.DeleteFunc(others, func(s string) bool { return !strings.Contains(s, "/hal/haltest.") }), "\n\n")
}
