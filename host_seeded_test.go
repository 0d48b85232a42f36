package ringtail

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/internal/contract/seeded"
)

// A peer can predict the ports and sequence numbers of a seeded host, so no host that may have real
// peers or that runs in real time is seeded.
func TestOnlyLoopbackInABubbleIsSeeded(t *testing.T) {
	for name, test := range map[string]struct {
		config   Config
		cores    int
		inBubble bool
	}{
		"loopback":       {Config{HAL: "loopback:x"}, 1, true},
		"two cores":      {Config{HAL: "loopback:x"}, 2, false},
		"another driver": {Config{HAL: "single:x"}, 1, false},
		"an open device": {Config{HAL: "loopback:x", Device: idleDevice{1}}, 1, false},
	} {
		if test.config.isSeeded(test.cores) {
			t.Errorf("%s: the host is seeded in real time", name)
		}
		synctest.Test(t, func(t *testing.T) {
			if got := test.config.isSeeded(test.cores); got != test.inBubble {
				t.Errorf("%s: seeded in a bubble: %v, want %v", name, got, test.inBubble)
			}
		})
	}
}

// The summary of a search names lost frames as a possible cause only if a host can lose any.
func TestSearchLearnsWhichFaultsLoseFrames(t *testing.T) {
	defer seeded.Search.Store(nil)
	for spec, want := range map[string]bool{"drop=1%": true, "corrupt=1%": true, "rate=1mbit": true, "delay=1ms,dup=1%": false} {
		got := !want
		seeded.Search.Store(&seeded.Bubble{Faulty: func(_ time.Duration, _, losesFrames bool) { got = losesFrames }})
		synctest.Test(t, func(t *testing.T) {
			faults, err := wrap.ParseFaults(spec)
			if err != nil {
				t.Fatal(err)
			}
			new(Host).joinSearch(&Config{HAL: "loopback:x", Faults: spec, Seed: 1}, nil, faults)
		})
		if got != want {
			t.Errorf("%s loses frames: %v, want %v", spec, got, want)
		}
	}
}
