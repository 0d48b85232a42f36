package afxdp

import (
	"fmt"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
)

// The limits of the pause before the kernel is called again. It doubles each time.
const (
	minPause = 50 * time.Microsecond
	maxPause = time.Millisecond
)

// epoch is the origin of the times in a backoff. They are read from the monotonic clock, because a
// step of the wall clock would stop transmission for the length of the step.
var epoch = time.Now()

// A backoff is a pause in which the kernel is not called.
type backoff struct {
	until atomic.Int64 // in ns since epoch; 0: no pause
	pause time.Duration
}

// start begins a pause, twice as long as the last one, but at most maxPause.
func (r *backoff) start() {
	r.pause = min(max(2*r.pause, minPause), maxPause)
	r.until.Store(int64(time.Since(epoch) + r.pause))
}

// reset ends the pause after progress. The next one is the shortest again.
func (r *backoff) reset() {
	if r.pause != 0 {
		r.pause = 0
		r.until.Store(0)
	}
}

// cancel ends the pause for good. Goroutines that do not own the queue may call it.
func (r *backoff) cancel() { r.until.Store(0) }

// expired reports whether no pause is under way.
func (r *backoff) expired() bool {
	at := r.until.Load()
	return at == 0 || time.Since(epoch) >= time.Duration(at)
}

// Flush implements [hal.TxQueue]. Packets that the kernel does not take stay in the ring; then
// Pending returns when to flush again.
func (q *txQueue) Flush() error {
	fd := q.descriptor.Lock()
	defer q.descriptor.Unlock()
	switch {
	case fd < 0:
		return hal.ErrClosed
	case q.link.gone.Load():
		return q.errGone()
	case q.detour.isActive:
		return q.flushDetour()
	}
	if q.dirty {
		q.ring.publish()
	}
	switch {
	case q.link.down.Load():
		q.sendBackoff.reset() // the sleeper wakes when the link is up again
	case q.dirty && q.sendBackoff.expired():
		err := q.transmit(fd)
		if err == nil && q.detour.stall.HasBegun() {
			err = q.startDetour(fd)
		}
		if err != nil {
			return err
		}
	}
	if q.reap(); len(q.pool.free) >= q.txChain {
		q.allocBackoff.reset()
		return q.checkRings()
	}
	if q.allocBackoff.pause > 0 {
		return q.noteFull()
	}
	return q.checkRings()
}

// Pending implements [hal.Pending]. It returns a time if the kernel has not taken all packets
// in the ring, or has all chunks. The descriptor does not show that: it is writable while half
// of the ring is free, even without a free chunk, and the kernel does not report when it would
// take more. If the interface is gone, the kernel never will.
func (q *txQueue) Pending() (time.Time, bool) {
	if q.link.gone.Load() {
		return time.Time{}, false
	}
	at, other := q.sendBackoff.until.Load(), q.allocBackoff.until.Load()
	if at == 0 || other != 0 && other < at {
		at = other
	}
	return epoch.Add(time.Duration(at)), at != 0
}

// Unsent implements [hal.Buffered]. In copy mode a packet is sent when the kernel has taken it from the ring. With
// zero-copy it is sent when the NIC has returned its chunks. Packets on a link that is down count as dropped.
func (q *txQueue) Unsent() int {
	fd := q.descriptor.Lock()
	defer q.descriptor.Unlock()
	switch {
	case fd < 0, q.link.gone.Load(), q.link.down.Load():
		return 0
	case q.zero:
		q.dirty = true // the next Flush wakes the driver, which may return the last chunks only then
		q.reap()
		return len(q.pool.holders) - len(q.pool.free) - q.pool.onLoan
	case q.dirty:
		return q.ring.filled()
	}
	return 0
}

// transmit makes the kernel send the packets in the ring. If the kernel copies, it sends within
// this call, one packet at a time, until the ring is empty or an error stops it.
func (q *txQueue) transmit(fd int) error {
	if q.zero {
		q.wakeNIC(fd)
		return nil
	}
	for left := q.ring.filled(); left > 0; {
		err := doorbell(fd)
		was := left
		left = q.ring.filled()
		switch err {
		case nil: // all are sent; the kernel may update its index only with the next packet, so left may not be 0
			q.markSent()
			return nil
		case unix.EINTR:
			continue
		case unix.EAGAIN:
			if left < was {
				continue // the kernel sends a limited number at a time
			}
			// Our own packets that are still on the way fill the socket's send buffer, or the
			// interface has no room.
			q.noteRefusal()
		case unix.EBUSY:
			q.countDrop(txBusy)
		case unix.ENOBUFS, unix.ENOMEM, unix.ENETDOWN:
		case unix.ENXIO, unix.ENODEV:
			q.link.gone.Store(true)
			return q.errGone()
		default:
			return fmt.Errorf("afxdp: sending to interface %s: %w", q.name, err)
		}
		q.sendBackoff.start()
		return nil
	}
	q.markSent()
	return nil
}

// wakeNIC is transmit in zero-copy mode. The NIC reads the ring by itself, and only has to be woken
// if it sleeps. A driver also refuses that while it restarts its queues, so a refusal does not fail
// the device: the doorbell is rung again after a pause, and the device has a warning.
func (q *txQueue) wakeNIC(fd int) {
	if !q.ring.needsWakeup() {
		q.markSent()
		return
	}
	switch err := doorbell(fd); err {
	case nil, unix.EAGAIN, unix.EBUSY, unix.ENOBUFS: // the driver is awake
		if q.busyPolls && q.ring.filled() > 0 {
			wakeDriver(fd)
		}
		q.markSent()
	case unix.EINTR, unix.ENETDOWN:
		q.sendBackoff.start()
	default:
		q.doorbellErrno.Store(uint32(err.(unix.Errno)))
		q.sendBackoff.start()
	}
}

// markSent records that the packets in the ring need no further system call.
func (q *txQueue) markSent() {
	q.dirty = false
	q.sendBackoff.reset()
	q.detour.stall.End()
}
