package leader

import "context"

// A watch is the registration by which the end of a context wakes the leader. It keeps the context and its values alive.
type watch struct {
	done   <-chan struct{} // of the context; nil: there is none
	stop   func() bool
	isKept bool // it outlives its leader: see Waiter.ReusesContext
}

func (w *watch) release() {
	if w.done != nil {
		w.stop()
		*w = watch{}
	}
}

// watch makes the end of ctx wake the leader. g.mu is held.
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
