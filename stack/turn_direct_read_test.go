package stack

import (
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/loop"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// Read skips readLocked if no turn can follow. Both ways must leave the heuristics in the same state.
func TestReadEqualsReadLocked(t *testing.T) {
	type effects struct {
		n, unanswered, skippedTurns int
		fansOut                     bool
	}
	run := func(prepare func(scriptedServer, *socket), read func(*socket, []byte) int) (e effects) {
		c := new(scriptedClients)
		h := c.open(t, 1)
		h.acceptClients(1)
		s := h.anyConnection()
		prepare(h, s)
		receives := func() bool {
			before := c.elapsed
			c.loop.Do(func() { c.loop.ReceiveFirst(false) })
			return c.elapsed != before
		}
		for !receives() { // afterwards, the backoff skips some turns
		}
		s.e.writers.last, s.e.writers.unanswered = s, 10
		c.loop.Request(loop.DeferredReads)
		e.n = read(s, make([]byte, 64))
		c.loop.Take(loop.DeferredReads)
		e.unanswered, e.fansOut = s.e.writers.unanswered, s.e.writers.last != nil
		for !receives() {
			e.skippedTurns++
		}
		return e
	}
	short := func(s *socket, p []byte) int { n, _ := s.Read(p, nil); return n }
	long := func(s *socket, p []byte) int {
		s.e.loop.TryLock()
		defer s.e.loop.Unlock()
		n, _ := s.readLocked(p, false)
		return n
	}
	for name, prepare := range map[string]func(scriptedServer, *socket){
		"nothing":        func(scriptedServer, *socket) {},
		"another reader": func(_ scriptedServer, s *socket) { s.Read(nil, new(callersRead)) },
		"a read op":      func(h scriptedServer, s *socket) { readByte(h.Host, s) },
		"a shutdown":     func(_ scriptedServer, s *socket) { s.conn.shut |= api.ShutRead },
		"a failure":      func(_ scriptedServer, s *socket) { s.failure = syscall.ENETDOWN },
		"a FIN": func(h scriptedServer, s *socket) {
			next := header.TCP(h.dev.idle[0][len(h.dev.idle[0])-64-header.TCPMinimumSize:])
			h.dev.ring = append(h.dev.ring, scriptedSegment(header.TCPFields{
				SrcPort: 1, DstPort: 7, Flags: header.TCPFlagAck | header.TCPFlagFin,
				SeqNum: next.SequenceNumber(), AckNum: next.AckNumber(),
			}, 0))
			h.turnUntil("the FIN arrives", s.flow.IsAtEOF)
		},
	} {
		if got, want := run(prepare, short), run(prepare, long); got != want {
			t.Errorf("after %s, a read during a burst has the effects %+v, want %+v", name, got, want)
		}
	}
}

// Outside a burst, a read receives its own request.
func TestLoneReadReceives(t *testing.T) {
	c := new(scriptedClients)
	h := c.open(t, 1)
	h.acceptClients(1)
	c.ring = c.idle
	if n, _ := h.anyConnection().Read(make([]byte, 64), nil); n != 64 {
		t.Errorf("the read has returned %d bytes", n)
	}
}
