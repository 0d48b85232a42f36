package testenv

import (
	"sync/atomic"
	"testing"
	"time"
)

// ComputeUntilPreempted keeps the only P busy until another goroutine has run, and fails the test if
// none does. Without preemption that takes a minute, which is the longest sleep of the runtime's
// monitor thread. The caller has set GOMAXPROCS to 1.
func ComputeUntilPreempted(t testing.TB) {
	t.Helper()
	var hasRun atomic.Bool
	go hasRun.Store(true)
	for end := time.Now().Add(20 * time.Second); !hasRun.Load(); {
		if time.Now().After(end) {
			t.Fatal("Go does not preempt a goroutine that computes")
		}
	}
}
