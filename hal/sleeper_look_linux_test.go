package hal_test

import (
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
)

// withRx is a socket with another receive queue.
type withRx struct {
	*socket
	rx hal.RxQueue
}

func (w withRx) Queue(i int) (hal.RxQueue, hal.TxQueue, error) {
	_, tx, err := w.socket.Queue(i)
	return w.rx, tx, err
}

// blindRx is a Looker that misses the packets of its descriptor.
type blindRx struct{ *socketRx }

func (blindRx) Look() (bool, time.Duration) { return false, 0 }

// ringRx is a complete Looker whose packet only Look reveals.
type ringRx struct{ *socketRx }

func (ringRx) Look() (bool, time.Duration) { return true, 0 }
func (ringRx) LookIsComplete()             {}

// Before it parks, a sleeper checks the ring of a complete Looker, and the descriptor of any other queue.
func TestSleeperChecksRingOrDescriptor(t *testing.T) {
	a, b := socketPair(t)
	if _, err := syscall.Write(b.fd, []byte("x")); err != nil {
		t.Fatal(err)
	}
	for _, dev := range []withRx{{a, blindRx{&a.rx}}, {b, ringRx{&b.rx}}} {
		s, err := hal.NewSleeper(dev)
		if err != nil {
			t.Fatal(err)
		}
		defer s.Close()
		for range 3 { // the first Wait returns anyway, and the second may see the descriptor's edge
			ends(t, s, nil)
		}
	}
}
