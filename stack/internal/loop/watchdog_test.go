package loop

import (
	"testing"

	"github.com/ringtail-net/ringtail/stack/internal/timers"
)

// A watchdog wakes an idle process, so a loop has one only if its mode says so.
func TestModeStartsTheWatchdog(t *testing.T) {
	for _, want := range []bool{false, true} {
		var l Loop
		if err := l.Init(Config{Mode: Mode{HasWatchdog: want}, Clock: timers.New(timers.Config{WakeBy: l.WakeBy})}); err != nil {
			t.Fatal(err)
		}
		defer l.Close(nil)
		if got := l.watchdog.timers != nil; got != want {
			t.Errorf("the loop has a watchdog: %v, want %v", got, want)
		}
	}
}
