package tcpflow

import (
	"testing"
	"time"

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

// Neither a timer nor a wait queue may reach a flow that is ready for another connection.
func TestSpareFlowIsLeftAlone(t *testing.T) {
	for name, end := range map[string]func(r *rig) *socket{
		"reset while it waits for the device": func(r *rig) *socket {
			client, server := r.connect()
			r.fillDevice()
			client.write([]byte("request"))
			server.Reset(nil)
			r.turn(r.server, tcpconn.AckLater)
			return client
		},
		"reset while it waits for an ACK": func(r *rig) *socket {
			_, server := r.connect()
			server.write([]byte("response"))
			server.Reset(nil)
			return server
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, plenty)
			s := end(r)
			set := s.fs
			s.Flow = nil
			r.turn(r.client, tcpconn.AckLater)
			r.pass(time.Minute) // a use of the cleared flow panics
			if len(set.spareFlows) != 1 || set.HasDue(tcpconn.AckLater) {
				t.Errorf("%d flows are spare, and the Set has work: %t", len(set.spareFlows), set.HasDue(tcpconn.AckLater))
			}
		})
	}
}

func TestFlowWithoutOwnerDeliversItsBytes(t *testing.T) {
	r := newRig(t, plenty)
	client, server := r.connect()
	written := server.write(make([]byte, 100_000))
	server.Release()
	server.Flow = nil
	r.run()
	if client.Unread() != written {
		t.Errorf("%d of %d bytes have arrived", client.Unread(), written)
	}
}
