package haltest

import (
	"fmt"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
)

// poison is the byte that overwrites released memory.
const poison = 0xdb

// Watched is a device with a check of every call; see [Watch].
type Watched struct {
	hal.Device
	t      testing.TB
	ended  atomic.Bool // the test has ended, so it takes no more errors
	closed atomic.Bool
	info   hal.Info
	called chan<- struct{} // of a watchdog, or nil

	mu     sync.Mutex // guards queues
	queues map[int]watchedQueue
}

type watchedQueue struct {
	rx *watchedRx
	tx *watchedTx
}

// Watch wraps dev so that t fails if the device or its user breaks the contract: a frame released twice or to the wrong queue,
// a queue used by two goroutines at once, a split chain, more loans than Info.Loans, metadata of offloads that are not in Info,
// or frames on loan at Close. Release overwrites the memory of a frame. A watched device is slow, and it allocates.
func Watch(t testing.TB, dev hal.Device) *Watched {
	w := &Watched{Device: dev, t: t, info: dev.Info(), queues: map[int]watchedQueue{}}
	t.Cleanup(func() { w.ended.Store(true) })
	return w
}

// Unwrap returns the device itself.
func (w *Watched) Unwrap() hal.Device { return w.Device }

// Queue implements [hal.Device].
func (w *Watched) Queue(i int) (hal.RxQueue, hal.TxQueue, error) {
	rx, tx, err := w.Device.Queue(i)
	if err != nil {
		return nil, nil, err
	}
	w.mu.Lock()
	defer w.mu.Unlock()
	q, ok := w.queues[i]
	if !ok {
		q = watchedQueue{
			rx: &watchedRx{RxQueue: rx, queueWatch: newQueueWatch(w, fmt.Sprintf("receive queue %d", i))},
			tx: &watchedTx{TxQueue: tx, queueWatch: newQueueWatch(w, fmt.Sprintf("transmit queue %d", i))},
		}
		w.queues[i] = q
	}
	if q.rx.RxQueue != rx || q.tx.TxQueue != tx {
		w.errorf("Queue(%d) returns other queues than before", i)
	}
	return q.rx, q.tx, nil
}

// Loans returns how many frames are on loan: received ones, and allocated ones.
func (w *Watched) Loans() (received, allocated int) {
	w.mu.Lock()
	defer w.mu.Unlock()
	for _, q := range w.queues {
		received += q.rx.count()
		allocated += q.tx.count()
	}
	return received, allocated
}

// Close implements [hal.Device]. It reports frames on loan: Close ends these loans, but code that does not release frames is
// probably wrong elsewhere, too.
func (w *Watched) Close() error {
	if received, allocated := w.Loans(); !w.closed.Swap(true) && received+allocated > 0 {
		w.errorf("closed with %d received and %d allocated frames on loan", received, allocated)
	}
	return w.Device.Close()
}

// ignoreLoans makes Close accept frames on loan.
func (w *Watched) ignoreLoans() { w.closed.Store(true) }

func (w *Watched) errorf(format string, args ...any) {
	w.t.Helper()
	if !w.ended.Load() {
		w.t.Errorf("%s: %s", w.info.Driver, fmt.Sprintf(format, args...))
	}
}

// queueWatch checks the use and the loans of one RxQueue or TxQueue.
type queueWatch struct {
	w    *Watched
	name string
	busy atomic.Bool

	mu    sync.Mutex // guards loans
	loans map[loan][]byte
}

// loan identifies a frame on loan by the driver's number and by the end of its memory, because some drivers use only one of them.
type loan struct {
	ref uint64
	end *byte
}

func loanOf(f *hal.Frame) loan {
	l := loan{ref: f.Ref()}
	if n := cap(f.Data); n > 0 {
		l.end = &f.Data[:n][n-1]
	}
	return l
}

func newQueueWatch(w *Watched, name string) *queueWatch {
	return &queueWatch{w: w, name: name, loans: map[loan][]byte{}}
}

func (h *queueWatch) count() int {
	h.mu.Lock()
	defer h.mu.Unlock()
	return len(h.loans)
}

// enter records that a goroutine uses the queue. The returned function ends that.
func (h *queueWatch) enter() (leave func()) {
	if h.busy.Swap(true) {
		h.w.errorf("%s: two goroutines use it at once; a queue has one owner at a time", h.name)
	}
	select {
	case h.w.called <- struct{}{}:
	default:
	}
	return func() { h.busy.Store(false) }
}

// startLoans records frames that the device has lent.
func (h *queueWatch) startLoans(fs []hal.Frame) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range fs {
		l := loanOf(&fs[i])
		if _, dup := h.loans[l]; dup {
			h.w.errorf("%s: the device lent frame %#x twice", h.name, l.ref)
		}
		h.loans[l] = fs[i].Data
	}
}

// endLoans ends loans, and overwrites their memory if overwrite is set. After Close it does not, because the frames must stay
// readable.
func (h *queueWatch) endLoans(what string, fs []hal.Frame, overwrite bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	for i := range fs {
		l := loanOf(&fs[i])
		mem, ok := h.loans[l]
		if !ok && !h.w.closed.Load() {
			h.w.errorf("%s: %s of frame %#x, which is not on loan: released twice, or lent by another queue", h.name, what, l.ref)
		}
		delete(h.loans, l)
		if overwrite && !h.w.closed.Load() {
			for i := range mem {
				mem[i] = poison
			}
		}
	}
}
