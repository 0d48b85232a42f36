package tcpflow

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/directory"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// RFC 9293, section 3.6.1: a connection that reopens TIME-WAIT starts above the old connection's
// last sequence number. No time passes here, so the clock alone would repeat the first number.
func TestReopenedConnectionStartsAboveTheOldOne(t *testing.T) {
	for _, waiter := range []string{"server", "client"} {
		for _, isCompact := range []bool{true, false} {
			t.Run(fmt.Sprintf("%s/compact=%t", waiter, isCompact), func(t *testing.T) {
				r := newRig(t, plenty)
				r.server.set.connSet = directory.NewConnSet(16, rand.New(rand.NewPCG(1, 2)).Uint64)
				client, server := r.connect()
				first, second := server, client
				if waiter == "client" {
					first, second = client, server
				}
				first.write(make([]byte, 100_000))
				must(t, first.Shutdown(api.ShutWrite))
				r.run()
				second.read()
				second.Release()
				r.run()
				if first.State() != tcp.StateTimeWait {
					t.Fatalf("the %s is in state %v", waiter, first.State())
				}
				last := first.conn.SendNext()
				if isCompact {
					first.Release()
				}
				r.pass(2e6) // so that the SYN has a new timestamp

				if waiter == "client" && !r.client.set.EndTimeWait(client.key.ID()) {
					t.Fatal("the client cannot end its TIME-WAIT")
				}
				ep := r.client.set.NewEndpoint()
				ep.Bind(client.LocalAddress())
				next := r.dial(ep)
				if accepted := r.accept(); waiter == "server" {
					next = accepted
				}
				if ahead := int32(next.conn.SendNext() - last); ahead <= 0 {
					t.Errorf("the new connection starts %d below the end of the old one", -ahead)
				}
			})
		}
	}
}

// RFC 9293, section 3.10.7.4: a repeated FIN restarts TIME-WAIT. An old SYN does not end it.
func TestLateSegmentsKeepTimeWait(t *testing.T) {
	r := newRig(t, plenty)
	otherClient, other := r.connect()
	client, syn := r.loseSYN()
	r.replay(syn)
	r.run()
	server := r.accept()
	server.Release()
	r.run()
	client.Release()
	r.turn(r.client, tcpconn.AckLater)
	fin := r.server.loseFrame()
	r.replay(fin)
	r.shutDown(other, otherClient)
	other.Release()
	r.pass(timers.TimeWait / 2)
	r.replay(fin)
	r.pass(timers.TimeWait/2 + time.Second)
	old := new(tcpconn.Segment)
	old.ParseHeader(syn[header.EthernetMinimumSize+header.IPv4MinimumSize:])
	if !r.server.set.HasKey(server.Key()) || r.server.set.Reopen(server.key, old) {
		t.Error("TIME-WAIT has ended")
	}
	if r.server.set.HasKey(other.Key()) {
		t.Error("the TIME-WAIT of a younger connection was prolonged too")
	}
}
