package stack

import (
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/internal/contract/direct"
	"github.com/ringtail-net/ringtail/stack/internal/loop"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// An idleReader is a direct.LoopReader that expects no bytes.
type idleReader struct{ direct.LoopReader }

func (idleReader) End(bool) {}

// Each call could take the shortcut for a message, as far as TCP can tell.
func TestCallHeld(t *testing.T) {
	const response = header.TCPFlagAck | header.TCPFlagPsh
	for name, test := range map[string]struct {
		prepare         func(*socket)
		calls, declined direct.Calls
		want            header.TCPFlags // of the only segment
	}{
		"a response":        {func(*socket) {}, direct.Send | direct.Await, 0, response},
		"the last response": {func(*socket) {}, direct.Send | direct.Shut, 0, response | header.TCPFlagFin},
		"only a read":       {func(*socket) {}, direct.Await, 0, 0},
		"behind a FIN":      {func(s *socket) { s.conn.finPending = true }, direct.Send | direct.Await, direct.Send, 0},
		"behind a read":     {func(s *socket) { s.flow.BeginRead(new(callersRead)) }, direct.Send | direct.Await, direct.Await, response},
		"behind other work": {func(s *socket) { s.e.loop.Request(loop.ServeSockets) }, direct.Send | direct.Await, direct.Send | direct.Await, 0},
	} {
		for _, when := range []direct.When{direct.Now, direct.Later} {
			c := new(scriptedClients)
			h := c.open(t, 1)
			conn := h.acceptClients(1)[0]
			c.ring = c.idle
			must(conn.Read(make([]byte, 64)))
			s := h.anyConnection()
			var got []header.TCPFlags
			c.onSegment = func(segment header.TCP) {
				if len(segment.Payload()) > 0 {
					got = append(got, segment.Flags())
				}
			}
			core, p := s.Locker(), []byte("response")
			core.Lock()
			test.prepare(s)
			declined := s.CallHeld(test.calls, &p, idleReader{}, when)
			hasRung, waits := len(got) > 0, s.flow.HasReader()
			s.conn.finPending = false
			core.Release(direct.Now)
			if declined != test.declined || len(got) != min(int(test.want), 1) || len(got) > 0 && got[0] != test.want {
				t.Errorf("%s: the calls %b were declined, and the segments are %v", name, declined, got)
			}
			if hasRung != (when == direct.Now && test.want == response) || waits != (test.calls&direct.Await != 0 && declined != test.calls) {
				t.Errorf("%s, when %d: the call has rung the doorbell: %v, and a read waits: %v", name, when, hasRung, waits)
			}
			s.e.do(func() { s.conn.reset(nil) }) // no client would acknowledge the close
		}
	}
}

// Once a handler has computed, the next responses do not wait for each other.
func TestAnswersOfSlowHandlersAreNotGathered(t *testing.T) {
	const clients = 4
	c := new(scriptedClients)
	conns := c.open(t, 1).acceptClients(clients)
	c.ring, c.idle = c.idle, nil
	c.onYield = func() {
		c.onYield = nil
		for i, conn := range conns {
			if i == 1 {
				c.elapsed += time.Millisecond
			}
			if echoRequest(conn); i > 0 && c.sent != i+1 {
				t.Errorf("%d of %d responses have been sent", c.sent, i+1)
			}
		}
	}
	c.loop.RunRounds()
}

// The pauses of an idle host are no sign of handlers that compute.
func TestLoneWritesDoNotStopTheGathering(t *testing.T) {
	c := new(scriptedClients)
	conns := c.open(t, 1).acceptClients(4)
	for _, conn := range conns {
		c.ring, c.idle = c.idle[:1:1], c.idle[1:]
		c.elapsed += time.Millisecond
		echoRequest(conn)
	}
	c.ring, c.idle, c.doorbells = c.idle, nil, 0
	c.onYield = func() {
		c.onYield = nil
		for _, conn := range conns {
			echoRequest(conn)
		}
	}
	c.loop.RunRounds()
	if len(c.idle) != len(conns) || c.doorbells != 1 {
		t.Errorf("%d responses took %d doorbells", len(c.idle), c.doorbells)
	}
}

// A response carries only the ACK of its own connection, so the others must still be sent.
func TestCallHeldLeavesOtherAcksPending(t *testing.T) {
	c := new(scriptedClients)
	h := c.open(t, 1)
	conns := h.acceptClients(2)
	c.ring, c.idle = c.idle, nil
	must(conns[0].Read(make([]byte, 64)))
	s, p := h.anyConnection(), []byte("response")
	core := s.Locker()
	core.Lock()
	s.CallHeld(direct.Send, &p, nil, direct.Now)
	core.Release(direct.Now)
	if !h.own.flows.HasPendingAcks() || !c.loop.Has(loop.DeferredAcks) {
		t.Errorf("an ACK is pending: %v, and a turn will send it: %v", h.own.flows.HasPendingAcks(), c.loop.Has(loop.DeferredAcks))
	}
}

func (h scriptedServer) anyConnection() *socket {
	for s := range h.own.sockets.open.All() {
		if s.flow != nil {
			return s
		}
	}
	panic("the host has no connection")
}
