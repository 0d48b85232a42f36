package afxdp

import (
	"testing"
	"time"
)

// The end of a pause has a reading of the monotonic clock, so the sleeper's wait for it does not
// depend on the wall clock.
func TestPauseUsesTheMonotonicClock(t *testing.T) {
	q := txQueue{common: new(common)}
	before := time.Now()
	q.sendBackoff.start()
	after := time.Now()
	at, ok := q.Pending()
	if !ok || at.Before(before.Add(minPause)) || at.After(after.Add(minPause)) {
		t.Errorf("a pause that began between %v and %v ends at %v, %v", before, after, at, ok)
	}
	if at == at.Round(0) { // Round removes the reading
		t.Errorf("%v has no reading of the monotonic clock", at)
	}
}

// In zero-copy mode, Flush rings the doorbell once, and only for a NIC that sleeps. A packet is unsent until
// the NIC returns its chunk, which some drivers do only after another doorbell.
func TestZeroCopyDoorbell(t *testing.T) {
	k := newFakeKernel(t, minFrames, 1500)
	ours, kernels := socketPair(t)
	k.tx.descriptor.Open(ours)
	k.tx.zero = true
	checkFlush := func(when string, want bool) {
		t.Helper()
		flush(t, &k.tx)
		if rings := takeDatagram(kernels); rings != want {
			t.Errorf("%s, the doorbell rings: %t, want %t", when, rings, want)
		}
	}
	fill(t, &k.tx, broadcast(60))
	checkFlush("while the NIC is awake", false)
	k.out.flags.Store(wakeup)
	checkFlush("after the NIC has seen the packet", false)
	fill(t, &k.tx, broadcast(60))
	checkFlush("while the NIC sleeps", true)
	checkFlush("without a new packet", false)

	alloc(t, &k.tx, 60) // a frame on loan is no unsent packet
	if n := k.tx.Unsent(); n != 2 {
		t.Errorf("%d packets are unsent, want 2", n)
	}
	checkFlush("after Unsent", true)
	k.transmitted(t)
	if n := k.tx.Unsent(); n != 0 {
		t.Errorf("%d packets are unsent after their completion", n)
	}
}
