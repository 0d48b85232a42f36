package server

import (
	"fmt"
	"os"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// A sweep visits all connections of a loop, to close the idle ones and to announce a stop. A timer
// for each connection would slow short connections down. A sweep proceeds in small steps, between
// which the loop serves its clients.
//
// It goes from the last connection to the first. A removal moves the last connection, so the sweep
// may visit a connection twice, but misses none.
type sweep struct {
	timer api.Token // of the next step, or 0
	left  int       // the connections before this index have not been visited yet
	round uint32    // counts the sweeps for idle connections
}

const (
	sweepsPerTimeout = 4
	connsPerStep     = 256
)

var errIdle = fmt.Errorf("server: the connection was idle for IdleTimeout: %w", os.ErrDeadlineExceeded)

// scheduleSweep starts the timer for the next sweep, if one is needed. A server without connections
// has no timer.
func (l *loop) scheduleSweep() {
	if timeout := l.service.idleTimeout; l.sweep.timer == 0 && timeout > 0 && len(l.conns) > 0 {
		l.sweep.timer = l.startTimer(max(timeout/sweepsPerTimeout, time.Millisecond))
	}
}

// sweepAgain begins a sweep at once. It does not make the connections older.
func (l *loop) sweepAgain() {
	l.sweep.left = len(l.conns) + 1 // never 0, which would begin a new round
	l.sweep.timer = l.startTimer(0)
}

// sweepSome takes the next step.
func (l *loop) sweepSome() {
	s := &l.sweep
	if s.left == 0 {
		s.round++
		s.left = len(l.conns)
	}
	end := min(s.left, len(l.conns))
	s.left = max(end-connsPerStep, 0)
	for _, c := range l.conns[s.left:end] {
		c.visit(s.round)
	}
	if s.left > 0 {
		s.timer = l.startTimer(0)
		return
	}
	s.timer = 0
	l.scheduleSweep()
}

// visit does not remove the connection, because that waits for the completion of the close.
func (c *Conn) visit(round uint32) {
	switch {
	case c.job != nil && !c.isPushing:
		c.activeAt = round
	case round-c.activeAt > sweepsPerTimeout:
		c.abort(errIdle)
	}
	if c.loop.isStopping {
		c.advance()
	}
}
