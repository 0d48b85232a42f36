package api

import (
	"context"
	"errors"
	"net"

	"github.com/ringtail-net/ringtail/internal/direct"
	"github.com/ringtail-net/ringtail/internal/leader"
)

// A waiter is a goroutine in a wait, of either API. At most one waiter of a transport leads: it waits
// for the devices and runs turns ([leader.Group]). The others are parked, and so are all waiters of a
// transport that is no [Turner].
type waiter struct {
	leader.Waiter
	group *leader.Group // in which it waits
	left  int           // of WaitAll: ops that are not done
	place node[waiter]  // in LibOS.anyWaiters while it waits for any completion, or in LibOS.idleWaiters
}

func (w *waiter) signal() { w.group.Signal(&w.Waiter) }

// maxIdle is the number of unused waiters, and of unused calls, that a LibOS keeps.
const maxIdle = 1024

// newGroup returns the group of the goroutines that wait for t: the group of a host, or a new one
// that uses the interfaces of t.
func newGroup(t Transport) *leader.Group {
	if g := direct.Of(t).Leaders; g != nil {
		return g
	}
	var c leader.Config
	if d, ok := t.(Turner); ok {
		c.Turner = d
	}
	if p, ok := t.(Patient); ok {
		c.Open = p.Patient()
	}
	if p, ok := t.(Poster); ok {
		c.AllRan = p.RunPosted
	}
	return leader.New(c)
}

// newWaiter returns a waiter. LibOS keeps them, not a pool of the process, because a channel
// belongs to the [testing/synctest] bubble in which it was made. l.mu is held.
func (l *LibOS) newWaiter() *waiter {
	if l.idleWaiters.n == 0 {
		for range l.adjacent {
			w := new(waiter)
			w.place.of = w
			w.Reset() // makes its channel
			l.idleWaiters.push(&w.place)
		}
	}
	w := l.idleWaiters.back.of // the last one is in the processor's cache
	w.place.remove()
	w.Reset()
	w.group, w.left, w.NeverLeads, w.ReusesContext = l.near.lib.group, 0, l.closed, false
	return w
}

// newQueueWaiter is newWaiter for a wait of the queue API. A loop passes the same context to each of its waits, and these
// must not allocate.
func (l *LibOS) newQueueWaiter() *waiter {
	w := l.newWaiter()
	w.ReusesContext = true
	return w
}

// freeWaiter keeps w for reuse, unless the LibOS has maxIdle unused waiters. Nothing may signal w any
// more. l.mu is held.
func (l *LibOS) freeWaiter(w *waiter) {
	if l.idleWaiters.n < maxIdle {
		l.idleWaiters.push(&w.place)
	}
}

// wait returns nil once w was signalled. Otherwise it returns the error of ctx or of the Turner. If
// ctx has ended already, it runs one turn. l.mu is held, and released meanwhile.
func (l *LibOS) wait(ctx context.Context, w *waiter) error {
	for {
		l.mu.Unlock()
		err := w.group.Wait(ctx, &w.Waiter, l.cfg.Spin)
		l.mu.Lock()
		switch {
		case err == nil || w.NeverLeads: // w was signalled, or ctx has ended: only a leader gets errors of the Turner
			return err
		case errors.Is(err, ErrBusy):
			// A goroutine outside this LibOS waits for the devices, and its turns execute our ops, too.
		case errors.Is(err, net.ErrClosed), l.exiting && ctx.Err() == nil:
			l.markClosed()
		default:
			return err
		}
		w.NeverLeads = true
	}
}
