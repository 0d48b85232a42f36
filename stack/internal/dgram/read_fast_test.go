package dgram

import (
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/offload"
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

func TestSharedPortIsCachedWhileOneSocketGetsAll(t *testing.T) {
	r := newRig(t, plenty)
	s := r.open(api.UDP4, 7)
	must(t, s.SetOption(api.ReuseAddr(true)))
	check := func(when string, want bool) {
		t.Helper()
		s.receiveFast(s.at, "a")
		if got := r.set.Owner(&offload.Headers{Dst: s.at.Addr(), DstPort: 7}, 0) != nil; got != want {
			t.Errorf("%s, the socket is cached: %v", when, got)
		}
	}
	check("alone on its core", true)
	r.set.countOnPort(7, +1)
	check("beside another socket", false)
	r.set.countOnPort(7, -1)
	check("alone again", true)
	r.othersDiffer = true
	check("while another core may have a better socket", false)
}
