package stack

import (
	"bytes"
	"log/slog"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
)

func TestBusyIsTheSumOfTheCores(t *testing.T) {
	a, b := pair(t, Config{Cores: 2, NoAddressCheck: true}, loopback.Config{Queues: 2})
	near, far := join(t, a, b, api.TCP, "10.0.0.2:7")
	for a.Counters().Busy == 0 && a.Counters().Turns < 100_000 { // a coarse clock makes most samples zero
		transfer(t, a, b, near, far, 100, 1)
	}
	s := a.Counters()
	var sum time.Duration
	for _, c := range s.Cores {
		sum += c.Busy
	}
	if s.Busy <= 0 || s.Busy != sum {
		t.Errorf("busy for %v, and the cores for %v", s.Busy, sum)
	}
}

func TestSaturatedHostSuggestsCoresOnlyIfTheyCanHelp(t *testing.T) {
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(0))
	for _, test := range []struct {
		cfg  Config
		cpus int
		want bool
	}{{Config{}, 2, true}, {Config{}, 1, false}, {Config{Cores: 2}, 2, false}, {Config{Forward: true}, 2, false}} {
		runtime.GOMAXPROCS(test.cpus)
		var log bytes.Buffer
		test.cfg.Logger = slog.New(slog.NewTextHandler(&log, nil))
		h := newWorld(t, 1).open(test.cfg, Interface{})
		(*private[func()](&h.own.loop, "usage.saturated"))()
		h.DriveOps()
		if got := strings.Contains(log.String(), "--cores auto"); got != test.want {
			t.Errorf("with %d cores, Forward %v and %d CPUs, the log is %q", test.cfg.Cores, test.cfg.Forward, test.cpus, &log)
		}
	}
}
