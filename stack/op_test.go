package stack

import (
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// mustFinish runs f, and fails if that takes longer than testenv.Patience. At full size, f
// handles so many ops that a linear search for each of them would take much longer.
func mustFinish(t *testing.T, what string, f func()) {
	t.Helper()
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	select {
	case <-done:
	case <-time.After(testenv.Patience):
		t.Errorf("%s: it is not over after %v", what, testenv.Patience)
		<-done
	}
}

// A cancel takes constant time: it does not search among the other ops.
func TestCancelOfMany(t *testing.T) {
	testenv.Slow(t, "a hundred thousand ops")
	h, err := New(Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	s := socketOf(t, h, api.UDP4)
	var done atomic.Int64
	tickets := make([]api.Ticket, testenv.FullSize(100_000, 400_000))
	for i := range tickets {
		op := api.NewOp()
		op.Kind, op.Sock, op.Max = api.KindRead, s, 1
		op.Done = func(*api.Op) { done.Add(1) }
		tickets[i] = op.Ticket()
		h.Submit(op)
	}
	mustFinish(t, "canceling, the youngest first", func() {
		for i := range tickets {
			h.Cancel(tickets[len(tickets)-1-i], syscall.ECANCELED)
		}
	})
	testenv.WaitUntil(t, "all ops are done", func() bool { return done.Load() == int64(len(tickets)) }) // the background poller may execute the last ones
}
