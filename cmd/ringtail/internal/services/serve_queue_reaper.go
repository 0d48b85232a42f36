package services

import (
	"context"
	"errors"
	"net"
	"sync"
	"time"

	"github.com/ringtail-net/ringtail/server"
)

// sweepsPerIdle is the number of sweeps in Config.Idle.
const sweepsPerIdle = 4

var errIdle = errors.New("the connection was idle for too long")

// A reaper resets the idle connections of a server, and all connections at a stop. The server
// itself would send EOF, which tells a client of echo or discard that all its bytes have arrived.
// It would also wait for the end of chargen's endless response.
type reaper struct {
	mu    sync.Mutex
	conns map[*server.Conn]*stream // nil after the stop
}

func (r *reaper) add(c *server.Conn, s *stream) {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.conns == nil {
		c.Abort(net.ErrClosed)
		return
	}
	r.conns[c] = s
}

func (r *reaper) remove(c *server.Conn) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.conns, c)
}

// run returns when ctx has ended and all connections are aborted.
func (r *reaper) run(ctx context.Context, idle time.Duration) {
	for {
		select {
		case <-time.After(idle / sweepsPerIdle):
			r.sweep()
		case <-ctx.Done():
			r.stop()
			return
		}
	}
}

func (r *reaper) sweep() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for c, s := range r.conns {
		if s.idleSweeps.Add(1) > sweepsPerIdle {
			c.Abort(errIdle)
		}
	}
}

func (r *reaper) stop() {
	r.mu.Lock()
	defer r.mu.Unlock()
	for c := range r.conns {
		c.Abort(net.ErrClosed)
	}
	r.conns = nil
}
