package tcpflow

import (
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/base/spare"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
)

// giveUp resets the connection, and drops the socket's pointer to it.
func (s *socket) giveUp() {
	s.Reset(nil)
	s.Flow = nil
}

func TestFlowIsReusedOnlyAfterItsOwnerGivesItUp(t *testing.T) {
	r := newRig(t, plenty)
	_, kept := r.connect()
	kept.Reset(nil)
	_, first := r.connect()
	if first.Flow == kept.Flow {
		t.Fatal("two sockets have the same flow")
	}
	stale := queuedFlow{waitingFlow: first.waitingSince(0)}
	first.giveUp()
	client, second := r.connect()
	if second.Flow != stale.flow {
		t.Fatal("the flow was not reused")
	}
	second.waiting = new(api.Op)
	second.waiting.Bufs = [][]byte{make([]byte, 10)}
	client.write([]byte("request"))
	r.turn(r.client, tcpconn.AckLater)
	r.server.br.Receive(64, false)
	if w := r.server.set.queue.Items()[0]; w.withFilledRead() == nil || w.withPendingAck() == nil {
		t.Fatal("the request has not arrived")
	}
	if stale.withFilledRead() != nil || stale.withPendingAck() != nil {
		t.Error("a stale reference reaches the new connection")
	}
}

func TestSparesDoNotKeepAPeak(t *testing.T) {
	r := newRig(t, plenty)
	var all []*socket
	for range 2 * spare.Max {
		_, server := r.connect()
		all = append(all, server)
	}
	for _, s := range all {
		s.giveUp()
		r.run()
	}
	if n := len(r.server.set.spareFlows); n != spare.Max {
		t.Errorf("%d flows are kept, want %d", n, spare.Max)
	}
}
