package bridge

import (
	"math"

	"github.com/ringtail-net/ringtail/hal"
)

// LiftLimit removes the limit of the backlog, so that no reset of a closing host is dropped.
func (t *transmitter) LiftLimit() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.limit = math.MaxInt / 2 // enqueue adds to it
	t.closing = true
}

// Unsent returns how many packets would be lost if the device were closed now. It counts the
// packets that wait for the device, and the packets that the device has taken but not yet sent.
// Forwarded packets and replies to strangers do not count while they wait in a [share].
func (t *transmitter) Unsent() int {
	t.mu.Lock()
	defer t.mu.Unlock()
	packets := len(t.backlog) - t.first
	packets += t.shares[shareUnpaced].packets - t.shares[shareUnpaced].forwarded
	if t.splitGSO.More() {
		packets++
	}
	for i := range t.out {
		if !t.out[i].More {
			packets++
		}
	}
	if q, ok := hal.As[hal.Buffered](t.queue); ok {
		packets += q.Unsent()
	}
	return packets
}

// Discard drops and counts all packets that wait for the device, and all packets that are written
// later. It also releases unsent frames, whose packets are not counted. Call Discard before the
// device is closed. It may be called more than once.
func (t *transmitter) Discard() {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.closed = true
	if t.headSize > 0 {
		t.releaseHead()
		t.drops.add("tx-closed")
	}
	t.discardHead()
	for i := range t.shares {
		t.drops.addMany("tx-closed", t.shares[i].trim(0))
	}
	for _, pkt := range t.backlog[t.first:] {
		pkt.DecRef()
		t.drops.add("tx-closed")
	}
	t.backlog, t.first = nil, 0
	t.bytes = 0
	t.congested = false
	t.queue.Release(t.out)
	t.out = t.out[:0]
	t.open = openPacket{}
}
