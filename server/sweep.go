package server

import (
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// connsPerStep is how many connections a sweep visits before the loop serves its clients again.
const connsPerStep = 256

// A sweep visits each open connection of a loop once, in small steps. A timer for each connection
// would slow short connections down.
type sweep struct {
	visit func(*Conn)
	timer api.Token // of the next step, or 0
	left  []*Conn   // the connections that have not been visited yet
}

// schedule begins a sweep after d, unless one is scheduled or in progress.
func (s *sweep) schedule(lib *api.LibOS, d time.Duration) {
	if s.timer == 0 {
		s.timer, _ = lib.Timer(0, d) // fails only where the loop's batch fails too
	}
}

// step follows the completion of the timer. conns are the loop's connections.
func (s *sweep) step(lib *api.LibOS, conns []*Conn) {
	if len(s.left) == 0 {
		s.left = append(s.left, conns...) // a close reorders conns
	}
	n := max(len(s.left)-connsPerStep, 0)
	for _, c := range s.left[n:] {
		if c.phase < closing {
			s.visit(c)
		}
	}
	clear(s.left[n:])
	s.left = s.left[:n]
	s.timer = 0
	if n > 0 {
		s.schedule(lib, 0)
	}
}
