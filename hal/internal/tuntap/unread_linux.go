package tuntap

import (
	"cmp"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal/internal/rawcall"
)

// unread keeps a fast sender from overflowing the kernel's queue towards us. Linux queues the ACK of
// a segment during our write, and a full queue drops the packets of every program on the machine. So
// the transmit queue counts as full while the responses to its packets could fill the kernel's.
//
// The two queues of a descriptor share an unread, and may use it concurrently.
type unread struct {
	limit        int32
	packets      atomic.Int32              // that were written, less those that were read since
	refusedSince atomic.Pointer[time.Time] // nil unless a packet was refused since the last Rx
}

const (
	// shortQueueLen is the length of a TUN's queue unless somebody has changed it, as on Android.
	shortQueueLen = 500
	// minUnread keeps a very short queue from costing a poll for each packet.
	minUnread = 16
	// readWait is how long packets wait for a call of Rx. After that the user evidently only sends, and
	// may go on until it receives again.
	readWait = 250 * time.Millisecond
)

// newUnread leaves a fifth of the kernel's queue to the other programs. A length of 0 means unknown.
func newUnread(queueLen int) *unread {
	u := &unread{limit: int32(max(cmp.Or(queueLen, shortQueueLen)/5*4, minUnread))}
	u.refusedSince.Store(new(time.Time)) // long ago, so a user that never receives never waits
	return u
}

// admit reports whether one more packet may be written to fd, and counts it.
func (u *unread) admit(fd int) bool {
	if u.packets.Load() >= u.limit {
		if isReadable, _ := rawcall.Poll(fd, unix.POLLIN); isReadable && u.awaitsRx() {
			return false
		}
		u.packets.Store(0)
	}
	u.packets.Add(1)
	return true
}

// awaitsRx reports whether it is still worth waiting for a call of Rx.
func (u *unread) awaitsRx() bool {
	since := u.refusedSince.Load()
	if since == nil {
		u.refusedSince.Store(new(time.Now()))
	}
	return since == nil || time.Since(*since) < readWait
}

// received records a call of Rx that has returned n packets.
func (u *unread) received(n int, isDrained bool) {
	if u.refusedSince.Load() != nil { // a load is cheaper than a store
		u.refusedSince.Store(nil)
	}
	if u.packets.Load() != 0 && (isDrained || u.packets.Add(-int32(n)) < 0) {
		u.packets.Store(0)
	}
}
