package bridge

import (
	"math"

	"github.com/ringtail-net/ringtail/hal"
)

// LiftLimit removes the limit of the backlog, so that no reset of a closing host is dropped.
func (br *Bridge) LiftLimit() {
	br.tx.mu.Lock()
	defer br.tx.mu.Unlock()
	br.tx.limit = math.MaxInt / 2 // enqueue adds to it
	br.tx.closing = true
}

// Unsent returns how many packets would be lost if the device were closed now: those that wait for the device, and
// those that it has taken and not sent yet. Forwarded packets and replies to strangers do not count.
func (br *Bridge) Unsent() int {
	t := &br.tx
	t.mu.Lock()
	defer t.mu.Unlock()
	packets := len(t.backlog) - t.first
	packets += t.shares[shareUnpaced].packets - t.shares[shareUnpaced].forwarded
	if t.cut.More() {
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
