package dgram

import (
	"testing"

	"github.com/ringtail-net/ringtail/api"
)

// The core stops receiving when the last waiting batch is full, and no earlier.
func TestLastFullBatchCountsAsUnread(t *testing.T) {
	r := newRig(t, plenty)
	s := r.open(api.UDP4, 7)
	for range 2 {
		s.reads.Push(&api.Op{Request: api.Request{Kind: api.KindRead, Batch: make([]api.Message, 2)}})
	}
	for i, want := range []bool{false, false, false, true} {
		s.receiveFast(s.at, "a")
		if got := r.set.TakeUnread(); got != want {
			t.Errorf("TakeUnread returns %v after %d datagrams", got, i+1)
		}
	}
}
