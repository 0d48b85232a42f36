package wrap

import (
	"sync"

	"github.com/ringtail-net/ringtail/hal"
)

// An observer reads the packets of one rx or tx queue and does not change them. Pcap, Trace and
// Stats are observers. Only the goroutine that uses the queue calls it.
//
// A packet belongs to the device as soon as Tx has taken it, and only then is it known that Tx took
// it. So observe is called before Tx, and confirm after it.
type observer interface {
	observe(chain []hal.Frame) // a packet that may pass; valid during the call only
	confirm(packets int)       // the first of the observed packets have passed, as one burst; their number is packets
	flush()                    // the caller rings the doorbell
}

// observed is a device with observers on its queues.
type observed struct {
	inner       hal.Device
	newObserver func(dir Dir, queue int) observer

	mu     sync.Mutex // guards queues
	queues map[int]*observedQueue
}

type observedQueue struct {
	rx observedRx
	tx observedTx
}

func newObserved(dev hal.Device, newObserver func(Dir, int) observer) *observed {
	return &observed{inner: dev, newObserver: newObserver, queues: map[int]*observedQueue{}}
}

// Unwrap returns the device without the wrapper.
func (d *observed) Unwrap() hal.Device { return d.inner }

// Info describes the device, which the wrapper does not change.
func (d *observed) Info() hal.Info { return d.inner.Info() }

// Close closes the device.
func (d *observed) Close() error { return d.inner.Close() }

// Queue returns the rx and tx queue with number i.
func (d *observed) Queue(i int) (hal.RxQueue, hal.TxQueue, error) {
	rx, tx, err := d.inner.Queue(i)
	if err != nil {
		return nil, nil, err
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	q := d.queues[i]
	if q == nil {
		q = &observedQueue{observedRx{rx, d.newObserver(Rx, i)}, observedTx{tx, d.newObserver(Tx, i)}}
		d.queues[i] = q
	}
	return &q.rx, &q.tx, nil
}

type observedRx struct {
	hal.RxQueue
	observer observer
}

// Unwrap returns the queue without the wrapper. Embedding alone would hide optional interfaces of
// the queue.
func (r *observedRx) Unwrap() hal.RxQueue { return r.RxQueue }

func (r *observedRx) Rx(fs []hal.Frame) (int, error) {
	n, err := r.RxQueue.Rx(fs)
	if n > 0 {
		r.observer.confirm(observeAll(r.observer, fs[:n]))
	}
	return n, err
}

type observedTx struct {
	hal.TxQueue
	observer observer
}

func (t *observedTx) Unwrap() hal.TxQueue { return t.TxQueue }

func (t *observedTx) Tx(fs []hal.Frame) (int, error) {
	observeAll(t.observer, fs)
	n, err := t.TxQueue.Tx(fs)
	t.observer.confirm(packets(fs[:n]))
	return n, err
}

func (t *observedTx) Flush() error {
	t.observer.flush()
	return t.TxQueue.Flush()
}

// observeAll calls the observer for each packet of a burst, and returns how many there are.
func observeAll(o observer, fs []hal.Frame) int {
	n := 0
	for len(fs) > 0 {
		k := hal.ChainLen(fs)
		if k == 0 {
			break
		}
		o.observe(fs[:k])
		fs = fs[k:]
		n++
	}
	return n
}

func packets(fs []hal.Frame) int {
	n := 0
	for i := range fs {
		if !fs[i].More {
			n++
		}
	}
	return n
}
