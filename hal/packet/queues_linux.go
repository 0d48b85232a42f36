package packet

import (
	"cmp"
	"errors"
	"sync"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal/internal/afpacket"
)

// A queue is two sockets, one for each direction.
type queue struct {
	rx   receiver // nil until the open has got that far
	tx   *afpacket.TxQueue
	rxFD int
}

// close closes the sockets of a queue, which may be only partly open.
func (q *queue) close() (err error) {
	if q.rx != nil {
		err = q.rx.retire()
	}
	if fd := q.tx.Retire(); fd >= 0 {
		err = errors.Join(err, unix.Close(fd))
	}
	return errors.Join(err, unix.Close(q.rxFD))
}

// forAllQueues calls f for all queues at once, and returns the first error. The kernel waits for an RCU grace
// period when it makes a ring or closes a packet socket. One after the other, 64 queues would take seconds.
func forAllQueues(queues []queue, f func(*queue) error) error {
	errs := make([]error, len(queues))
	var calls sync.WaitGroup
	for i := range queues {
		calls.Go(func() { errs[i] = f(&queues[i]) })
	}
	calls.Wait()
	return cmp.Or(errs...)
}
