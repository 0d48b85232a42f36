package api_test

import (
	"context"
	"os"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

func TestPollKeepsItsThread(t *testing.T) {
	eachClock(t, func(t *testing.T, open func() *api.LibOS) {
		l := open()
		defer l.Exit()
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		const polls = 10_000
		var out [1]api.Completion
		before := threadSleeps()
		for range polls {
			l.Poll(out[:])
		}
		if n := threadSleeps() - before; n > polls/10 {
			t.Errorf("the thread has slept %d times in %d polls", n, polls)
		}
	})
}

func threadSleeps() int64 {
	var usage syscall.Rusage
	must(syscall.Getrusage(syscall.RUSAGE_THREAD, &usage))
	return int64(usage.Nvcsw)
}

// A short wait needs a timerfd to end on time, and Exit closes it.
func TestShortContextUsesTimerfd(t *testing.T) {
	l := api.New(&stub{}, api.Config{})
	defer l.Exit()
	before := timerfds()
	for try := 0; timerfds() <= before; try++ { // the context may end before the wait begins
		if try == 100 {
			t.Fatal("no wait has opened a timerfd")
		}
		limited, cancel := context.WithTimeout(ctx, time.Millisecond)
		l.WaitNext(limited, make([]api.Completion, 1))
		cancel()
	}
	must(l.Exit())
	for end := time.Now().Add(20 * time.Second); timerfds() > before; time.Sleep(time.Millisecond) {
		if time.Now().After(end) {
			t.Fatal("Exit has left the timerfd open")
		}
	}
}

func timerfds() (n int) {
	for _, fd := range must1(os.ReadDir("/proc/self/fd")) {
		if target, _ := os.Readlink("/proc/self/fd/" + fd.Name()); target == "anon_inode:[timerfd]" {
			n++
		}
	}
	return n
}
