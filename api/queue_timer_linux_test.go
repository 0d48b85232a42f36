package api_test

import (
	"context"
	"os"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A short wait needs a timerfd to end on time, and Exit closes it.
func TestShortContextUsesTimerfd(t *testing.T) {
	var whileOpen int
	testenv.WaitUntil(t, "a wait begins before its context ends, and opens a timerfd", func() bool {
		l := api.New(&stub{}, api.Config{})
		defer l.Exit()
		before := timerfds()
		limited, cancel := context.WithTimeout(ctx, time.Millisecond)
		defer cancel()
		l.WaitNext(limited, make([]api.Completion, 1))
		whileOpen = timerfds()
		return whileOpen > before
	})
	testenv.WaitUntil(t, "Exit closes the timerfd", func() bool { return timerfds() < whileOpen })
}

func timerfds() (n int) {
	for _, fd := range must1(os.ReadDir("/proc/self/fd")) {
		if target, _ := os.Readlink("/proc/self/fd/" + fd.Name()); target == "anon_inode:[timerfd]" {
			n++
		}
	}
	return n
}
