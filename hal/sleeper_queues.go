package hal

import (
	"fmt"
	"sync/atomic"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/sched"
)

// The time between two polls of a queue that has neither a descriptor nor a notification.
const (
	minPollInterval = 20 * time.Microsecond
	maxPollInterval = time.Millisecond
)

// waitSet is the queues that a sleeper waits for. It is common to all kinds of sleepers.
type waitSet struct {
	rxNotifiers []Notifier // receive queues and devices
	txNotifiers []Notifier // transmit queues
	pending     []Pending
	fds         map[int]fdUse // descriptors to wait for
	rxPolled    bool          // a receive queue has to be polled
	lookers     []Looker      // receive queues that the sleeper itself can poll
	rxByCaller  bool          // a receive queue has to be polled by the caller of Wait
	rxHidden    bool          // only its descriptor shows whether a receive queue is ready
	txPolled    bool          // a transmit queue has to be polled
	writable    *atomic.Bool  // as set by SetWritable
	moderation  moderation
	poller      *sched.Poller // see beginBusyPolling

	pollInterval time.Duration // the last time between two polls; only the goroutine in Wait uses it
	blocksUntil  time.Time     // of BlockThread; likewise
}

// A completeLooker is a [Looker] whose Look finds every packet that would make its descriptor readable. A sleeper
// needs no system call to check such a queue.
type completeLooker interface {
	LookIsComplete()
}

// fdUse records which kinds of queues share a descriptor.
type fdUse struct{ rx, tx bool }

// Poller implements [sched.Sleeper].
func (w *waitSet) Poller() *sched.Poller { return w.poller }

// SelectTx implements [TxSelector] for queues without a descriptor. It has nothing to do, because
// such a queue notifies only when it becomes writable, or is polled after a pause.
func (w *waitSet) SelectTx(...TxQueue) {}

// beginBusyPolling begins the poller, for a sleeper that may poll for milliseconds on end.
func (w *waitSet) beginBusyPolling() error {
	if err := w.poller.Begin(); err != nil {
		return fmt.Errorf("hal: %w", err)
	}
	return nil
}

func (w *waitSet) addDevice(d Device) error {
	for i := range d.Info().Queues {
		rx, tx, err := d.Queue(i)
		if err != nil {
			return err
		}
		w.addRx(rx)
		w.addTx(tx)
	}
	if n, ok := As[Notifier](d); ok {
		w.rxNotifiers = append(w.rxNotifiers, n)
	}
	return nil
}

func (w *waitSet) addRx(rx RxQueue) {
	w.moderation.add(rx)
	n, notifies := As[Notifier](rx)
	if notifies {
		w.rxNotifiers = append(w.rxNotifiers, n)
	}
	l, isLooker := As[Looker](rx)
	if isLooker {
		w.lookers = append(w.lookers, l)
	}
	if fd, ok := descriptor(rx); ok {
		w.use(fd, fdUse{rx: true})
		_, isComplete := l.(completeLooker)
		w.rxHidden = w.rxHidden || !isComplete
	} else if _, pollable := As[Pollable](rx); pollable || !notifies {
		// A Pollable queue notifies only of what its descriptor cannot report. If
		// the descriptor cannot be used, the queue itself has to be polled.
		w.rxPolled = true
		w.rxByCaller = w.rxByCaller || !isLooker
	}
	w.addPending(rx)
}

func (w *waitSet) addTx(tx TxQueue) {
	n, notifies := As[Notifier](tx)
	if notifies {
		w.txNotifiers = append(w.txNotifiers, n)
	}
	if fd, ok := descriptor(tx); ok {
		w.use(fd, fdUse{tx: true})
	} else if _, pollable := As[Pollable](tx); pollable || !notifies {
		w.txPolled = true
	}
	w.addPending(tx)
}

// descriptor returns the descriptor of a queue, if it has one and this system can wait for it.
func descriptor(queue any) (int, bool) {
	if !canPoll {
		return 0, false
	}
	p, ok := As[Pollable](queue)
	if !ok {
		return 0, false
	}
	return p.FD(), true
}

func (w *waitSet) use(fd int, u fdUse) {
	if w.fds == nil {
		w.fds = make(map[int]fdUse)
	}
	was := w.fds[fd]
	w.fds[fd] = fdUse{rx: was.rx || u.rx, tx: was.tx || u.tx}
}

func (w *waitSet) addPending(queue any) {
	for v := queue; v != nil; v = unwrap(v) {
		if p, ok := v.(Pending); ok {
			w.pending = append(w.pending, p)
		}
	}
}

// subscribe passes a function to every notifier, and then wakes, because queues that became ready before had no
// function to call. An object that is both an RxQueue and a TxQueue keeps only the last function, which is the
// one that always wakes.
func (w *waitSet) subscribe(wake func()) {
	whenWritable := func() {
		if w.writable.Load() {
			wake()
		}
	}
	for _, n := range w.txNotifiers {
		n.Notify(whenWritable)
	}
	for _, n := range w.rxNotifiers {
		n.Notify(wake)
	}
	wake()
}

// unsubscribe removes the functions from the notifiers.
func (w *waitSet) unsubscribe() {
	for _, n := range w.txNotifiers {
		n.Notify(nil)
	}
	for _, n := range w.rxNotifiers {
		n.Notify(nil)
	}
}

// nextWake returns when a Wait ends at the latest, or the zero time for never: at the caller's deadline, when a
// delayed packet is due, or after a pause if a queue has to be polled.
func (w *waitSet) nextWake(deadline time.Time) time.Time {
	deadline = w.nextDue(deadline)
	if w.mustPoll() {
		w.pollInterval = min(max(2*w.pollInterval, minPollInterval), maxPollInterval)
		deadline = earlier(deadline, time.Now().Add(w.pollInterval))
	}
	return deadline
}

func (w *waitSet) mustPoll() bool { return w.rxPolled || w.txPolled && w.writable.Load() }

// nextDue returns the caller's deadline, or when a delayed packet is due if that is earlier.
func (w *waitSet) nextDue(deadline time.Time) time.Time {
	for _, p := range w.pending {
		if at, ok := p.Pending(); ok {
			if at.IsZero() {
				at = past
			}
			deadline = earlier(deadline, at)
		}
	}
	return deadline
}

// past is a time that is in the past for every clock.
var past = time.Unix(1, 0)

// earlier returns the earlier of a deadline and a time. A zero deadline is none.
func earlier(deadline, at time.Time) time.Time {
	if deadline.IsZero() || at.Before(deadline) {
		return at
	}
	return deadline
}
