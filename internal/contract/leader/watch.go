package leader

import "context"

// A watch is a registration that wakes the leader when a context is done. It keeps the context and its
// values alive.
type watch struct {
	done   <-chan struct{} // the context's channel, or nil if no context is watched
	stop   func() bool
	isKept bool // the watch outlives its leader, see Waiter.ReusesContext
}

func (w *watch) release() {
	if w.done != nil {
		w.stop()
		*w = watch{}
	}
}

// watch arranges for the leader to be woken when ctx is done. g.mu is held.
func (g *Group) watch(ctx context.Context, keep bool) {
	done := ctx.Done()
	if done == nil || done == g.watched.done {
		return
	}
	g.watched.release()
	g.watched = watch{done: done, isKept: keep, stop: context.AfterFunc(ctx, func() {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.watched.done == done {
			g.watched.release()
		}
		g.wakeLeader()
	})}
}

// ReleaseContext releases the context that the group has kept for a waiter with ReusesContext.
func (g *Group) ReleaseContext() {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.watched.release()
}
