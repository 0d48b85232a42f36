package haltest_test

import (
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/haltest"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// needsFlush is a transmit queue that is full until it is flushed, before each Alloc and before each Tx. So is the queue of
// a driver whose kernel did not take the packets of the last Flush.
type needsFlush struct {
	hal.TxQueue
	room bool
}

func (q *needsFlush) Notify(f func()) { q.TxQueue.(hal.Notifier).Notify(f) }

func (q *needsFlush) Flush() error {
	q.room = true
	return q.TxQueue.Flush()
}

func (q *needsFlush) Alloc(fs []hal.Frame, size int) (int, error) {
	if !q.room {
		return 0, nil
	}
	q.room = false
	return q.TxQueue.Alloc(fs, size)
}

func (q *needsFlush) Tx(fs []hal.Frame) (int, error) {
	if !q.room {
		return 0, nil
	}
	q.room = false
	return q.TxQueue.Tx(fs)
}

// The sender of the rules flushes while a device is full, as the contract requires.
func TestSenderFlushes(t *testing.T) {
	a, b, err := loopback.Pair(loopback.Config{})
	if err != nil {
		t.Fatal(err)
	}
	near := haltest.FarDevice(t, &mutant{Device: a, queue: func(rx hal.RxQueue, tx hal.TxQueue) (hal.RxQueue, hal.TxQueue) {
		return rx, &needsFlush{TxQueue: tx}
	}})
	far := haltest.FarDevice(t, b)
	for range 3 {
		if err := near.Send(make([]byte, 60)); err != nil {
			t.Fatal(err)
		}
		if p, err := far.Recv(testenv.Patience); len(p) != 60 || err != nil {
			t.Fatal(len(p), err)
		}
	}
}
