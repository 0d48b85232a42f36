package sim

import (
	"fmt"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// IgnoreGoroutines allows goroutines to outlive the test if function is on their stack or started
// them. Use it for a library that has no way to stop its goroutines:
//
//	w.IgnoreGoroutines("github.com/patrickmn/go-cache.(*janitor).Run")
//
// function is a name as printed in the report of leaked goroutines, or a prefix of such a name. The
// goroutines keep running for the world's final hour. The clock then stops, and they stay blocked
// until the process exits, so goleak reports them. A later world must not use their channels or
// timers.
func (w *World) IgnoreGoroutines(function string) {
	w.test.mu.Lock()
	defer w.test.mu.Unlock()
	w.test.ignored = append(w.test.ignored, function)
}

// isIgnored reports whether IgnoreGoroutines has named a function of this stack.
func (r *testRun) isIgnored(stack string) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	return slices.ContainsFunc(r.ignored, func(function string) bool {
		return strings.Contains(stack, "\n"+function) || strings.Contains(stack, "\ncreated by "+function)
	})
}

// inBubble is synctest.Test, but does not end the process if only ignored goroutines remain.
func (r *testRun) inBubble(t *testing.T, f func(t *testing.T)) {
	t.Helper()
	var inner *testing.T
	defer func() {
		if !r.onlyIgnored.Load() {
			return
		}
		if v := recover(); v != nil && !strings.HasPrefix(fmt.Sprint(v), "deadlock: main bubble goroutine has exited") {
			panic(v)
		}
		if inner.Failed() {
			t.FailNow() // as synctest.Test does
		}
	}()
	synctest.Test(t, func(t *testing.T) {
		inner = t
		f(t)
	})
}

// reportRemaining fails the test if goroutines of the program do not end.
func (r *testRun) reportRemaining(t *testing.T) {
	time.Sleep(cleanupTime)
	all := r.remaining()
	left := strings.Join(slices.DeleteFunc(slices.Clone(all), r.isIgnored), "\n\n")
	if left == "" {
		r.onlyIgnored.Store(len(all) > 0 || r.run.Taints()) // the stacks do not include frozen goroutines
		return
	}
	hint := ""
	if strings.Contains(left, "net/http.(*persistConn)") {
		hint = " (those of persistConn do when the body of their response is closed)"
	}
	t.Errorf("sim: the test is over, but some of its goroutines still run; they must exit when a call on a host fails with net.ErrClosed, when World.T.Context is canceled, or in a cleanup%s; if a library cannot stop them, see World.IgnoreGoroutines:\n\n%s", hint, left)
}
