package stack

import (
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func TestStallIsCountedAndLogged(t *testing.T) {
	var elapsed atomic.Int64
	now := func() time.Time { return time.Unix(1e9, elapsed.Load()) }
	c := new(scriptedClients)
	cfg := c.config()
	cfg.Interfaces[0].Device = busyPolled{c}
	h := c.openWith(t, cfg, manual{now: now})
	// A check of the watchdog may find the process idle and excuse a gap, so the test repeats it.
	testenv.WaitUntil(t, "a stall is counted", func() bool {
		c.loop.Do(func() {
			c.do(func() { c.dial(1, 7) })
			elapsed.Add(int64(2 * time.Second))
		})
		h.Turn()
		return h.Counters().Stalls > 0
	})
	h.Close()
	if !strings.Contains(h.log.String(), "limit the handlers") {
		t.Errorf("the log names no remedy: %s", h.log)
	}
}
