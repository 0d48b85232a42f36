package api_test

import (
	"time"

	"pgregory.net/rapid"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/contract/direct"
)

// A fast path may decline any call, so the model would still pass if it no longer reached them. This
// file leads the model there, and counts how often it arrives.

// The fast paths that TestModel must reach.
const (
	heldAccepts   = "held accepts"
	heldReads     = "held reads"
	heldCloses    = "held closes"
	reusedSockets = "reused sockets"
)

// stepServe lets a short request arrive, and then submits one batch for several queues, as a server
// does.
func (m *model) stepServe(t *rapid.T) {
	size := drawSize(t, 1000)
	closes := even(t, "close", 3) == 2
	defer m.lock()()
	e, ok := m.end(t)
	if !ok || e.s.ends[1] == nil {
		return
	}
	client, server, ln := e.s.ends[0], e.s.ends[1], e.s.listener
	client.push(size, 1, false)
	m.mu.Unlock()
	time.Sleep(3 * time.Millisecond)
	m.mu.Lock()
	closes = closes && server.pushes == 0 // the close would wait for them, and could time out
	server.host.inOneBatch(func() {
		if ln.accepts < maxStreams {
			ln.accept()
		}
		server.pop(0)
		server.push(size, 1, false)
		if closes {
			server.close(true, false)
		}
	})
	if closes {
		client.shutdown(api.ShutWrite) // so the connection ends, and its socket becomes free
	}
}

// A spy counts the held calls of one queue. The model makes all calls with model.mu held.
type spy struct {
	direct.Stream
	host *modelHost
	qd   api.QD
}

// spyOn gives a new queue its spy.
func (h *modelHost) spyOn(qd api.QD) {
	h.lib.WrapStream(qd, func(s direct.Stream) direct.Stream {
		if h.sockets[s] {
			h.seen[reusedSockets]++
		}
		h.sockets[s] = true
		return &spy{s, h, qd}
	})
}

func (s *spy) Hold() direct.Held {
	s.host.holder = s.qd
	return s.Stream.Hold()
}

// An accept makes no call on its stream. But the core was held for another queue only if the accept
// of stepServe was held.
func (s *spy) PopHeld(r direct.Reader) bool {
	if s.host.holder != s.qd {
		s.host.seen[heldAccepts]++
	}
	return s.Stream.PopHeld(r)
}

func (s *spy) ReadHeld(p []byte) {
	s.host.seen[heldReads]++
	s.Stream.ReadHeld(p)
}

func (s *spy) CloseHeld(when direct.When) bool {
	closed := s.Stream.CloseHeld(when)
	if closed {
		s.host.seen[heldCloses]++
	}
	return closed
}
