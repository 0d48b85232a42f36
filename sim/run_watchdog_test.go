package sim

import (
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/sim/internal/runner"
)

// A releaseCounter is an overlay that counts how often the watchdog lets other goroutines run.
type releaseCounter struct {
	runner.Overlay
	releases atomic.Int64
}

func (c *releaseCounter) RingtailRelease() { c.releases.Add(1) }

func init() {
	misuse["gets no CPU time"] = func(t *testing.T) {
		counter := releaseCounter{Overlay: overlay}
		var used, checks atomic.Int64
		used.Store(1)
		overlay, watchInterval = &counter, 10*time.Millisecond
		watchCPU = func() time.Duration { checks.Add(1); return time.Duration(used.Load()) }
		Test(t, func(w *World) {
			releasesInFiveChecks := func() int64 {
				before := counter.releases.Load()
				for end := checks.Load() + 5; checks.Load() < end; {
				}
				return counter.releases.Load() - before
			}
			if n := releasesInFiveChecks(); n != 0 {
				w.T.Errorf("%d releases while only real time passed", n)
			}

			var mu sync.Mutex
			mu.Lock()
			go mu.Lock()
			if releasesInFiveChecks() == 0 {
				w.T.Error("no release while a goroutine waited and counted as running")
			}
			mu.Unlock()
			time.Sleep(time.Second)

			releasesInFiveChecks() // the watchdog sees that the event loop has run
			used.Add(int64(watchInterval))
			if releasesInFiveChecks() == 0 {
				w.T.Error("no release after a long computation")
			}
		})
	}
}

// On a loaded machine real time passes while the program hardly runs. That must not change the order of
// its goroutines.
func TestWatchdogMeasuresLoopsInCPUTime(t *testing.T) {
	if out, err := child(t, "gets no CPU time"); err != nil {
		t.Errorf("%v\n%s", err, out)
	}
}
