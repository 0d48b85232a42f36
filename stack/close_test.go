package stack

import (
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// nameOp returns an op of kind KindName that increments done when it completes.
func nameOp(s api.Socket, done *atomic.Int64) *api.Op {
	op := api.NewOp()
	op.Kind, op.Sock = api.KindName, s
	op.Done = func(*api.Op) { done.Add(1) }
	return op
}

// Close executes all posted ops. A turn executes a bounded number, and no later turn follows
// on a closed host.
func TestCloseEndsAllThatWasPosted(t *testing.T) {
	h, err := New(Config{})
	if err != nil {
		t.Fatal(err)
	}
	s := socketOf(t, h, api.UDP4)
	var done atomic.Int64
	const posted = 100 * turnTasks
	h.turn.Lock() // so that posting is all that Submit does
	for range posted {
		h.Submit(nameOp(s, &done))
	}
	h.turn.Unlock()
	h.Close()
	if n := done.Load(); n != posted {
		t.Errorf("%d of %d ops are complete after Close", n, posted)
	}
}

// An op that is posted during Close completes, whether the host still executes it or not.
func TestPostRacesWithClose(t *testing.T) {
	for range testenv.Size(5, 50, 50) {
		h, err := New(Config{})
		if err != nil {
			t.Fatal(err)
		}
		s := socketOf(t, h, api.UDP4)
		var done atomic.Int64
		var posted sync.WaitGroup
		const posters, each = 8, 500
		for range posters {
			posted.Go(func() {
				for range each {
					h.Submit(nameOp(s, &done))
				}
			})
		}
		if err := h.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			t.Fatal(err)
		}
		posted.Wait()
		// The last poster may have left its op to a goroutine that is still in a turn.
		for end := time.Now().Add(patience); done.Load() < posters*each; time.Sleep(time.Millisecond) {
			if time.Now().After(end) {
				t.Fatalf("%d of %d ops are complete", done.Load(), posters*each)
			}
		}
	}
}

// A simulation may drive a host that its program has closed, because a frame has arrived for it.
func TestDriveClosedHost(t *testing.T) {
	w := newWorld(t, 1)
	h := w.open(Config{}, Interface{})
	h.Close()
	ended := make(chan bool, 1)
	go func() {
		_, more := h.Drive()
		ended <- more
	}()
	select {
	case more := <-ended:
		if more {
			t.Error("a closed host has a timer")
		}
	case <-time.After(patience):
		t.Fatal("Drive does not return")
	}
}
