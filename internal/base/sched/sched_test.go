package sched

import (
	"runtime"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestSpacersAreFewAndExit(t *testing.T) {
	AddSpacers()
	AddSpacers()
	if n := spacers.Load(); n > maxSpacers {
		t.Errorf("%d spacers are running", n)
	}
	testenv.WaitUntil(t, "the spacers exit", func() bool { return spacers.Load() == 0 })
}

func TestGoReportsRunnableGoroutines(t *testing.T) {
	for range runtime.GOMAXPROCS(0) + 1 {
		go func() {
			for t.Context().Err() == nil {
				runtime.Gosched()
			}
		}()
	}
	testenv.WaitUntil(t, "a goroutine waits for a CPU", func() bool { return Runnable() > 0 })
}
