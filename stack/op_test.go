package stack

import (
	"math/rand/v2"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// mustFinish runs f, and fails if that takes longer than patience. f handles so many ops that
// a linear search for each of them would take minutes.
func mustFinish(t *testing.T, what string, f func()) {
	t.Helper()
	done := make(chan struct{})
	go func() {
		defer close(done)
		f()
	}()
	select {
	case <-done:
	case <-time.After(patience):
		t.Errorf("%s: it is not over after %v", what, patience)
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
	tickets := make([]api.Ticket, 100_000)
	for i := range tickets {
		op := api.NewOp()
		op.Kind, op.Sock, op.Max = api.KindRead, s, 1
		op.Done = func(*api.Op) { done.Add(1) }
		tickets[i] = op.Ticket()
		h.Submit(op)
	}
	mustFinish(t, "cancelling, the youngest first", func() {
		for i := range tickets {
			h.Cancel(tickets[len(tickets)-1-i], syscall.ECANCELED)
		}
	})
	testenv.WaitUntil(t, "all ops are done", func() bool { return done.Load() == int64(len(tickets)) }) // the background poller may execute the last ones
}

// The mailbox keeps the order of its tasks, with any number of tasks between two calls of
// take. It keeps no reference to a task that was taken.
func TestMailbox(t *testing.T) {
	var m mailbox
	rnd := rand.New(rand.NewPCG(1, 2))
	var posted, taken uint64
	for range testenv.Size(200, 1000, 1000) {
		for range rnd.IntN(200) {
			op := new(api.Op)
			op.Seq = posted
			posted++
			m.post(task{op: op})
		}
		for _, got := range m.take(rnd.IntN(200)) {
			if got.op.Seq != taken {
				t.Fatalf("task %d was taken instead of %d", got.op.Seq, taken)
			}
			taken++
		}
		if n := m.count.Load(); n != int64(posted-taken) {
			t.Fatalf("%d tasks are left of %d", n, posted-taken)
		}
	}
	for len(m.take(turnTasks)) > 0 {
	}
	for i, left := range m.tasks[:cap(m.tasks)] {
		if left.op != nil {
			t.Fatalf("task %d of %d is kept", i, cap(m.tasks))
		}
	}
}

// take does not move the rest of a long mailbox each time.
func TestMailboxOfMany(t *testing.T) {
	testenv.Slow(t, "a mailbox with a million ops")
	var m mailbox
	const count = 1_000_000
	for range count {
		m.post(task{})
	}
	mustFinish(t, "taking", func() {
		taken := 0
		for m.count.Load() > 0 {
			taken += len(m.take(turnTasks))
		}
		if taken != count {
			t.Errorf("%d of %d tasks were taken", taken, count)
		}
	})
}
