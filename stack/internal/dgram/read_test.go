package dgram

import (
	"bytes"
	"cmp"
	"net/netip"
	"testing"

	"github.com/ringtail-net/ringtail/api"
)

// A datagram fills all buffers of a message, and leaves no result of the message's last use.
func TestDatagramReplacesAMessage(t *testing.T) {
	s := newRig(t, plenty).open(api.UDP4, 7)
	batch := []api.Message{{Buffers: [][]byte{make([]byte, 1), nil, make([]byte, 2)}}}
	for _, c := range []struct {
		sent, want string
		group      netip.Addr
	}{{"abcd", "abc", netip.MustParseAddr("224.0.0.1")}, {"ef", "ef", netip.Addr{}}} {
		s.reads.Push(&api.Op{Request: api.Request{Kind: api.KindRead, Batch: batch}})
		s.Deliver([]byte(c.sent), s.at, cmp.Or(c.group, localhost))
		m := batch[0]
		got := string(bytes.Join(m.Buffers, nil)[:m.N])
		if got != c.want || m.Truncated != (c.sent != c.want) || m.Group != c.group {
			t.Errorf("%q is read as %+v", c.sent, m)
		}
	}
}
