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
