package main

import (
	"context"
	"log/slog"
	"net/netip"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/examples/key-value/cache"
)

const (
	closeTimeout = 5 * time.Second // for a client to receive its last responses
	acceptPause  = time.Second     // after a failed accept

	// maxAccepts is how many accepts may be pending. The completion of a single accept would wait
	// behind the completions of all busy clients, while the listener's backlog overflows.
	maxAccepts = 64
)

// A server is the event loop of one core. Only one goroutine uses it, so it needs no lock.
type server struct {
	lib        *api.LibOS
	store      *cache.Store
	log        *slog.Logger
	maxClients int
	idle       time.Duration // the least time without traffic after which a client is closed

	listener api.QD
	accepts  int // pending accepts, and pauses after failed ones
	clients  int
	batch    []api.Submission // the operations that are submitted before the next wait
}

// A client is the user data of a connection's queue.
type client struct {
	qd        api.QD
	session   *cache.Session
	responses [1][]byte // the buffers of the push, which would otherwise be allocated each time
	pending   int       // pushes and pops
	active    bool      // a push or a pop has completed since the timer was started
	closed    bool
}

// serve is the event loop. It handles a batch of completions, and submits all operations that follow
// from them together, so that their packets share a system call. It returns when ctx ends.
func (s *server) serve(ctx context.Context) error {
	completions := make([]api.Completion, 256)
	for ctx.Err() == nil { // WaitNext checks ctx only when it has to wait
		s.acceptIfRoom()
		if err := s.lib.SubmitAll(s.batch); err != nil {
			return err
		}
		s.batch = s.batch[:0]
		n, err := s.lib.WaitNext(ctx, completions)
		if err != nil {
			return err
		}
		for i := range n {
			s.handle(&completions[i])
		}
	}
	return ctx.Err()
}

func (s *server) handle(done *api.Completion) {
	defer done.SGA.Free()
	c, isClient := done.UserData.(*client)
	switch {
	case !isClient:
		s.handleListener(done)
	case done.Op == api.OpClose: // the last completion of a connection
		c.session.Release()
		c.responses[0] = nil // old entries of the batch and of the completions still refer to c
		s.clients--
	case c.closed: // the operation was pending at the close
	case done.Err != nil, done.EOF, done.Op == api.OpTimer && !c.active:
		s.close(c)
	case done.Op == api.OpTimer:
		s.startTimer(c)
	case done.Op == api.OpPop:
		c.session.Feed(done.SGA.Segs...)
		s.advance(c)
	case done.Op == api.OpPush:
		s.advance(c)
	}
}

// advance follows a push or a pop. A client's requests are executed only when neither is pending, so a
// client that does not read its responses soon cannot send any more.
func (s *server) advance(c *client) {
	c.active = true
	if c.pending--; c.pending > 0 {
		return
	}
	responses, next := c.session.Execute()
	c.responses[0] = responses
	if len(responses) > 0 {
		s.transfer(c, api.OpPush, api.SGAOf(c.responses[:]...))
	}
	switch next {
	case cache.Receive:
		s.transfer(c, api.OpPop, api.SGA{})
	case cache.Close:
		s.close(c)
	}
}

func (s *server) transfer(c *client, op api.Opcode, data api.SGA) {
	c.pending++
	s.submit(api.Submission{Op: op, QD: c.qd, SGA: data})
}

func (s *server) startTimer(c *client) {
	c.active = false
	s.submit(api.Submission{Op: api.OpTimer, QD: c.qd, Timeout: s.idle})
}

// close closes a connection once the pushed responses have been sent, and cancels its timer.
func (s *server) close(c *client) {
	c.closed = true
	s.submit(api.Submission{Op: api.OpClose, QD: c.qd, Timeout: closeTimeout})
}

func (s *server) submit(op api.Submission) { s.batch = append(s.batch, op) }

func (s *server) listen(addr netip.AddrPort) (err error) {
	if s.listener, err = s.lib.Socket(api.TCP); err != nil {
		return err
	}
	if err := s.lib.Bind(s.listener, addr); err != nil {
		return err
	}
	return s.lib.Listen(s.listener, 4096)
}

// acceptIfRoom leaves the clients above the limit in the listener's backlog.
func (s *server) acceptIfRoom() {
	for s.accepts < maxAccepts && s.clients+s.accepts < s.maxClients {
		s.accepts++
		s.submit(api.Submission{Op: api.OpAccept, QD: s.listener})
	}
}

func (s *server) handleListener(done *api.Completion) {
	if done.Op == api.OpAccept && done.Err != nil { // for example, the process has too many open files
		s.log.Warn("an accept has failed, and is retried", "err", done.Err, "after", acceptPause)
		s.submit(api.Submission{Op: api.OpTimer, QD: s.listener, Timeout: acceptPause})
		return
	}
	s.accepts--
	if done.Op == api.OpAccept {
		s.addClient(done.New)
	}
}

func (s *server) addClient(qd api.QD) {
	c := &client{qd: qd, session: s.store.NewSession()}
	s.lib.SetUserData(qd, c) // fails only for a closed queue
	s.clients++
	s.startTimer(c)
	s.transfer(c, api.OpPop, api.SGA{})
}
