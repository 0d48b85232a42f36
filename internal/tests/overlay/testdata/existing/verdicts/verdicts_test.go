// Package verdicts has tests that leave something behind, or that fail in several ways.
package verdicts

import (
	"os"
	"path/filepath"
	"runtime"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stretchr/testify/require"
)

// afterTests is what a test wants TestMain to do.
var afterTests = func() {}

func TestMain(m *testing.M) {
	m.Run()
	afterTests()
}

// sometimes is true for about half of the seeds, without any decision.
func sometimes() bool { return time.Now().Nanosecond() > 5e8 }

func TestLeaks(t *testing.T) { leak() }

func TestLeaksAndIsFlaky(t *testing.T) {
	leak()
	if sometimes() {
		t.Error("bad luck")
	}
}

func TestLeaksAndDeadlocks(t *testing.T) {
	leak()
	if sometimes() {
		go func() { make(chan int) <- 2 }()
	}
}

func TestLeaksAndFailsInMain(t *testing.T) {
	leak()
	if sometimes() {
		afterTests = func() { os.Exit(3) }
	}
}

func TestPanicsOnASlowMachine(t *testing.T) {
	var result atomic.Pointer[int]
	go func() {
		time.Sleep(time.Millisecond)
		result.Store(new(int))
	}()
	time.Sleep(50 * time.Millisecond)
	*result.Load()++
}

type cache struct{ stop chan bool }

func newCache() *cache {
	stop := make(chan bool)
	go func() { <-stop }()
	return &cache{stop}
}

func TestFinalizer(t *testing.T) { runtime.SetFinalizer(newCache(), func(c *cache) { c.stop <- true }) }

func TestCleanup(t *testing.T) {
	c := newCache()
	runtime.AddCleanup(c, func(stop chan bool) { close(stop) }, c.stop)
}

func TestMainAwaitsAFinalizer(t *testing.T) {
	var done int32
	runtime.SetFinalizer(newCache(), func(*cache) { atomic.StoreInt32(&done, 1) })
	afterTests = func() {
		for atomic.LoadInt32(&done) == 0 {
			runtime.GC()
		}
	}
}

func TestSpins(t *testing.T) {
	var stop int32
	go func() {
		for atomic.LoadInt32(&stop) == 0 {
		}
	}()
	atomic.StoreInt32(&stop, 1)
}

func TestWritesFiles(t *testing.T) {
	dir, err := os.MkdirTemp(os.Getenv("OUTSIDE_DIR"), "")
	require.NoError(t, err)
	moved := t.TempDir()
	require.NoError(t, os.Chdir(dir))
	for _, name := range []string{"written", filepath.Join(moved, "file")} {
		require.NoError(t, os.WriteFile(name, []byte("text"), 0o666))
	}
	require.NoError(t, os.Rename(moved, "moved"))
	require.NoError(t, os.Chdir("/"))
}
