package loopback

import (
	"sync"
	"sync/atomic"

	"github.com/ringtail-net/ringtail/hal"
)

// entry is a frame in a ring.
type entry struct {
	buf       *buffer
	off, size int32
	more      bool
	meta      hal.Meta
}

// rxQueue is an rx queue: the ring to which others send, and the loans.
type rxQueue struct {
	dev       *device
	loans     loans // of the goroutine that receives
	spareList []*txQueue
	ready     notifier

	pieces [][]byte // of the parcel that is copied

	packets, bytes atomic.Uint64

	mu      sync.Mutex // guards the following
	ring    []entry
	head, n int        // the oldest entry, and how many there are
	closed  bool       // accepts nothing any more
	blocked []*txQueue // tx queues that have found the ring full since the last Rx
}

func newRxQueue(d *device) *rxQueue {
	return &rxQueue{dev: d, loans: newLoans(d.config.Frames), ring: make([]entry, d.config.Frames)}
}

func (q *rxQueue) Notify(f func()) { q.ready.set(f) }

func (q *rxQueue) at(i int) *entry { return &q.ring[(q.head+i)%len(q.ring)] }

// room returns how many entries are free. The ring is locked.
func (q *rxQueue) room() int { return len(q.ring) - q.n }

// put appends an entry. There is room, and the ring is locked.
func (q *rxQueue) put(e entry) {
	*q.at(q.n) = e
	q.n++
}

// firstChain returns the length of the oldest chain. The ring is locked and not empty.
func (q *rxQueue) firstChain() int {
	n := 1
	for q.at(n - 1).more {
		n++
	}
	return n
}

func (q *rxQueue) Rx(fs []hal.Frame) (int, error) { return q.receive(fs, nil) }

func (q *rxQueue) RxParcels(fs []hal.Frame, ps []hal.Parcel) (int, error) { return q.receive(fs, ps) }

// receive is RxParcels. If ps is nil it is Rx, which copies parcels.
func (q *rxQueue) receive(fs []hal.Frame, ps []hal.Parcel) (int, error) {
	if q.dev.closed.Load() {
		return 0, hal.ErrClosed
	}
	if len(fs) < q.dev.maxChain() {
		return 0, hal.ErrShortBurst
	}
	n, packets, bytes := 0, 0, 0
	q.mu.Lock()
	for q.n > 0 {
		c := q.firstChain()
		if n+c > len(fs) || c > q.loans.available() {
			break
		}
		for range c {
			if ps != nil {
				ps[n] = nil
			}
			e := q.at(0)
			bytes += int(e.size)
			if e.buf.parcel != nil {
				if ps != nil && e.meta.GSO != hal.GSONone {
					ps[n], e.buf.parcel, e.size = e.buf.parcel, nil, 0
				} else {
					e.buf, e.off = q.unpack(e.buf), headroom
				}
			}
			fs[n] = q.loans.lend(e.buf, int(e.off), int(e.size))
			fs[n].More, fs[n].Meta = e.more, e.meta
			*e = entry{}
			q.head = (q.head + 1) % len(q.ring)
			if q.n--; q.n == 0 {
				q.head = 0 // reusing the first entries keeps them in the processor's caches
			}
			n++
		}
		packets++
	}
	var wake []*txQueue
	if n > 0 && len(q.blocked) > 0 {
		wake, q.blocked = q.blocked, q.spareList[:0]
	}
	q.mu.Unlock()
	for i, tx := range wake {
		tx.ready.call()
		wake[i] = nil
	}
	if wake != nil {
		q.spareList = wake
	}
	q.packets.Add(uint64(packets))
	q.bytes.Add(uint64(bytes))
	return n, nil
}

// unpack returns a buffer with a copy of the parcel in b, and releases b.
func (q *rxQueue) unpack(b *buffer) *buffer {
	own, at := q.dev.wire.buffer(b.parcel.Len()), headroom
	q.pieces = b.parcel.Pieces(q.pieces[:0])
	for _, piece := range q.pieces {
		at += copy(own.mem[at:], piece)
	}
	clear(q.pieces)
	b.release()
	return own
}

func (q *rxQueue) Release(fs []hal.Frame) {
	if q.dev.closed.Load() {
		return
	}
	for i := range fs {
		q.loans.end(&fs[i]).release()
	}
}

// close empties the ring, makes it refuse packets, and notifies the receiver and the blocked
// senders.
func (q *rxQueue) close() {
	q.mu.Lock()
	q.closed = true
	lost := 0
	for ; q.n > 0; q.n-- {
		e := q.at(q.n - 1)
		if !e.more {
			lost++
		}
		e.buf.release()
		*e = entry{}
	}
	wake := q.blocked
	q.blocked = nil
	q.mu.Unlock()
	q.dev.drops[rxClosed].Add(uint64(lost))
	for _, tx := range wake {
		tx.ready.call()
	}
	q.ready.call()
}

// notifier has the function that is called when a queue becomes ready.
type notifier struct{ f atomic.Pointer[func()] }

func (t *notifier) set(f func()) {
	if f == nil {
		t.f.Store(nil)
		return
	}
	t.f.Store(&f)
}

func (t *notifier) call() {
	if f := t.f.Load(); f != nil {
		(*f)()
	}
}
