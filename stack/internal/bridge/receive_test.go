package bridge

import (
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
)

// A queue always has frames, or never.
type queue struct {
	calls int
	busy  bool
}

func (q *queue) Rx(fs []hal.Frame) (int, error) {
	q.calls++
	if !q.busy {
		return 0, nil
	}
	for i := range fs {
		fs[i] = hal.NewFrame(make([]byte, 60), 0, 60, 0)
	}
	return len(fs), nil
}

func (*queue) Release([]hal.Frame) {}

func TestReceiveIsFair(t *testing.T) {
	br, _ := bridges(t, loopback.Config{})
	busy, quiet := &queue{busy: true}, &queue{}
	br.receiver.setQueues(busy, quiet)
	for range 100 {
		if more, err := br.Receive(64, false); err != nil || !more {
			t.Fatal(more, err)
		}
	}
	if quiet.calls == 0 {
		t.Errorf("the busy queue was asked %d times, the other one never", busy.calls)
	}
}

// pollableQueue has one frame, and a descriptor that is readable while there are more.
type pollableQueue struct{ queue }

func (q *pollableQueue) Rx(fs []hal.Frame) (int, error) {
	if q.calls++; q.calls > 1 {
		return 0, nil
	}
	fs[0] = hal.NewFrame(make([]byte, 60), 0, 60, 0)
	return 1, nil
}

func (*pollableQueue) FD() int { return 0 }

// delayingQueue may also have frames that do not make the descriptor readable.
type delayingQueue struct{ pollableQueue }

func (*delayingQueue) Pending() (at time.Time, ok bool) { return at, false }

// Receive reads a queue until it is empty, unless its descriptor is readable while frames are left.
func TestShortBurst(t *testing.T) {
	br, _ := bridges(t, loopback.Config{})
	pollable, delaying := new(pollableQueue), new(delayingQueue)
	br.receiver.setQueues(pollable, delaying)
	if more, err := br.Receive(64, false); more || err != nil || pollable.calls != 1 || delaying.calls != 2 {
		t.Errorf("asked %d and %d times: %v, %v", pollable.calls, delaying.calls, more, err)
	}
}

// gVisor's TCP gets to acknowledge during a long burst, whether or not its segments are coalesced.
func TestTCPRunsDuringALongBurst(t *testing.T) {
	const size = 100
	for _, merge := range []int{0, ipv6HeadersLen + 4*size + size/2} {
		runs := 0
		r := newRunRig(t, false)
		r.bridge = newBridge(t, Options{Merge: merge, ProcessTCP: func() { runs++ }})
		r.bridge.ReceiveFrames(r.burst(slices.Repeat([]string{strings.Repeat("x", size)}, 3*processTCPAfter)...))
		if runs != 3 {
			t.Errorf("with Merge %d, TCP has run %d times, want 3", merge, runs)
		}
	}
}
