package sim

import (
	"testing"
	"time"
)

// The event loop waits for all goroutines before the first call of a moment, and after each call,
// because its caller goes on.
func TestLoopWaitsOncePerCall(t *testing.T) {
	run(t, 1, func(w *World) {
		const moments = 100
		before := w.loop.idleCount.Load()
		for range moments {
			w.loop.do(func() {})
			w.loop.do(func() {})
			time.Sleep(time.Millisecond)
		}
		if n := w.loop.idleCount.Load() - before; n > 3*moments+5 {
			w.T.Errorf("the event loop waited %d times for %d calls", n, 2*moments)
		}
	})
}
