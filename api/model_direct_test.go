package api_test

import (
	"time"

	"pgregory.net/rapid"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/base/friend"
	"github.com/ringtail-net/ringtail/internal/contract/direct"
)

// A host may decline any direct call, so the model would also pass without making one. This
// file leads the model there, and counts how often it arrives.

// The direct calls that TestModel must reach.
const (
	heldAccepts   = "held accepts"
	heldReads     = "held reads"
	heldCloses    = "held closes"
	reusedSockets = "reused sockets"
)

// stepServe makes a connection with a short request, and answers it by one batch for several
// queues, as a server does. It usually closes the connection too, so that its socket becomes free.
func (m *model) stepServe(t *rapid.T) {
	from, h := m.host(t), m.host(t)
	size := drawSize(t, 1000)
	closes := even(t, "close", 4) < 3
	defer m.lock()()
	ln := h.listen()
	defer ln.close()
	ln.accept()
	client := from.connect(ln)
	client.push(size, 1, false)
	h.pause(5 * time.Millisecond)
	server := client.s.ends[1]
	if server == nil { // a frame is lost or late
		client.close(true, false)
		return
	}
	h.inOneBatch(func() {
		ln.accept()
		server.pop(0)
		server.push(size, 1, false)
		if closes {
			server.close(true, false)
		}
	})
	if closes {
		client.pop(0)
		from.pause(2 * time.Millisecond)
		client.close(true, false)
	}
}

// pause releases m.mu for some time, and then checks the host's completions.
func (h *modelHost) pause(d time.Duration) {
	h.m.mu.Unlock()
	time.Sleep(d)
	h.m.mu.Lock()
	done := make([]api.Completion, len(h.pending))
	for _, c := range done[:h.lib.Poll(done)] {
		h.got(c)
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
	friend.Of(h.lib.Net()).WrapStream(qd, func(s direct.Stream) direct.Stream {
		if h.sockets[s] {
			h.seen[reusedSockets]++
		}
		h.sockets[s] = true
		return &spy{s, h, qd}
	})
}

func (s *spy) Hold() direct.Locker {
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
