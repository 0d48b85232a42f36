package wrap

import (
	"slices"
	"sort"
	"sync"
	"time"
)

// A delayQueue keeps packets until they are due, in memory of its own. The goroutine that uses the
// rx or tx queue fills and empties it. Other goroutines call next to wait for the first packet, and
// close when the device is closed. So there is a lock; only lastDue calls out while it is held.
type delayQueue struct {
	mu     sync.Mutex
	queue  []delayedPacket // by time; packets with the same time in the order in which they were added
	bytes  int             // memory of queue
	limit  int             // for bytes; new packets have to wait while it is reached
	retry  time.Time       // if not zero: next returns no earlier time
	closed bool
}

type delayedPacket struct {
	at     time.Time
	packet []byte // its capacity is the whole buffer
	valid  bool   // a device has verified its checksum
}

// push adds a packet. It returns false if the queue is closed.
func (q *delayQueue) push(p delayedPacket) bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return false
	}
	at := len(q.queue)
	if at > 0 && p.at.Before(q.queue[at-1].at) {
		at = sort.Search(at, func(i int) bool { return q.queue[i].at.After(p.at) })
	}
	q.queue = append(q.queue, delayedPacket{})
	copy(q.queue[at+1:], q.queue[at:])
	q.queue[at] = p
	q.bytes += cap(p.packet)
	return true
}

// pop removes and returns the first packet, if it is due.
func (q *delayQueue) pop(now time.Time) (delayedPacket, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.queue) == 0 || q.queue[0].at.After(now) {
		return delayedPacket{}, false
	}
	p := q.queue[0]
	q.retry = time.Time{}
	q.queue[0] = delayedPacket{}
	q.queue = q.queue[1:]
	q.bytes -= cap(p.packet)
	return p, true
}

// putBack puts packets back in front that were popped and that the device did not take. next then
// returns retry at the earliest. It returns false if the queue is closed.
func (q *delayQueue) putBack(ps []delayedPacket, retry time.Time) (ok bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.closed {
		return false
	}
	q.queue = append(append(make([]delayedPacket, 0, len(ps)+len(q.queue)), ps...), q.queue...)
	for _, p := range ps {
		q.bytes += cap(p.packet)
	}
	q.retry = retry
	return true
}

// advance makes all packets due at the deadline or earlier. Their order stays the same.
func (q *delayQueue) advance(deadline time.Time) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for i := len(q.queue) - 1; i >= 0 && q.queue[i].at.After(deadline); i-- {
		q.queue[i].at = deadline
	}
}

// next returns when the first packet can go on.
func (q *delayQueue) next() (time.Time, bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if len(q.queue) == 0 {
		return time.Time{}, false
	}
	at := q.queue[0].at
	if at.Before(q.retry) {
		at = q.retry
	}
	return at, true
}

// lastDue returns the time of the last packet that matches, or the zero time.
func (q *delayQueue) lastDue(match func(packet []byte) bool) time.Time {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, p := range slices.Backward(q.queue) {
		if match(p.packet) {
			return p.at
		}
	}
	return time.Time{}
}

// len returns how many packets wait.
func (q *delayQueue) len() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.queue)
}

// full reports whether new packets have to wait.
func (q *delayQueue) full() bool {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.bytes >= q.limit
}

// close drops all packets, and makes push fail. It returns how many packets were dropped.
func (q *delayQueue) close() int {
	q.mu.Lock()
	defer q.mu.Unlock()
	n := len(q.queue)
	q.queue, q.bytes, q.closed = nil, 0, true
	return n
}
