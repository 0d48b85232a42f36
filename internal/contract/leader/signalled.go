package leader

import (
	"runtime"
	"time"
)

// One turn often signals many followers, each of which then makes a call. The group counts the
// followers that have not run yet, so that these calls can be deferred and share one doorbell.

// maxCallGap is the longest time between deferred calls. After a longer gap, the group assumes that a
// goroutine is computing, and that the deferred calls have waited for it in vain.
const maxCallGap = 500 * time.Microsecond

// callsToResume is how many calls must follow each other without such a gap before calls are deferred
// again. Handlers that compute never make so many. A single pause, as for the garbage collector, thus
// does not end deferring on a busy host, which always has signalled followers.
const callsToResume = 16

// HasSignalledFollowers reports whether a follower was signalled and has not run since. Followers are
// not counted while this heuristic has backed off.
func (g *Group) HasSignalledFollowers() bool { return g.signalledFollowers.Load() > 0 }

// MayDefer reports whether the caller may defer its call, because signalled followers will probably add
// their calls. The last of these followers calls Config.AllRan, which executes the calls together. That
// follower may run at any moment, so the caller must check HasSignalledFollowers again after it has
// deferred its call. If the followers get no CPU, the background poller runs within [PollerDelay].
func (g *Group) MayDefer() bool { return g.HasSignalledFollowers() && g.deferOne() }

// deferOne is the slow path of MayDefer.
func (g *Group) deferOne() bool {
	now := g.clock()
	last := time.Duration(g.calledAt.Swap(int64(now)))
	if last != 0 && now-last >= maxCallGap {
		g.resumeIn.Store(callsToResume)
		return false
	}
	if g.resumeIn.Load() > 0 {
		g.resumeIn.Add(-1)
		return false
	}
	g.touch()
	if last == 0 {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.pollerParked {
			g.pollerParked = false
			g.poller.wake()
		}
	}
	return true
}

// Yield lets the goroutines run that are runnable but were not signalled, such as the handlers of new
// connections. The caller is about to sleep in the Turner. It counts as a signalled follower meanwhile,
// so the packets of those goroutines are sent together.
func (g *Group) Yield() { g.AsSignalled(runtime.Gosched) }

// AsSignalled calls f, and counts the caller as a signalled follower until f has returned. f may block
// briefly, but must not wait for the leader.
func (g *Group) AsSignalled(f func()) {
	g.mu.Lock()
	counted := g.count()
	g.mu.Unlock()
	f()
	if counted {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.ran()
	}
}

// count adds a goroutine to signalledFollowers, unless counting is off or has backed off. g.mu is held.
func (g *Group) count() (counted bool) {
	if g.AllRan == nil || !g.countSignalled.Try() {
		return false
	}
	if g.signalledFollowers.Add(1) == 1 {
		g.calledAt.Store(0)
		g.resumeIn.Store(0)
	}
	return true
}

// ran records that a counted goroutine has begun to run. g.mu is held, and may be released meanwhile.
func (g *Group) ran() {
	if g.signalledFollowers.Add(-1) == 0 {
		if last := time.Duration(g.calledAt.Load()); last != 0 {
			g.countSignalled.End(g.resumeIn.Load() <= 0 && g.clock()-last < maxCallGap)
		}
		g.mu.Unlock()
		g.AllRan()
		g.mu.Lock()
	}
	if g.yieldsTo > 0 {
		g.yieldsTo--
		if g.yieldsTo == 0 {
			g.leader.wake()
		}
	}
}

// awaitFollowers parks the leader w until as many followers have run as are signalled now, because
// their calls are its next work. It does not use runtime.Gosched, after which any CPU could resume the
// leader, and the followers would move to that CPU too. g.mu is held, and is released meanwhile.
func (g *Group) awaitFollowers(w *Waiter) {
	g.yieldsTo = g.signalledFollowers.Load()
	if g.yieldsTo > 0 {
		g.mu.Unlock()
		<-w.ch
		g.mu.Lock()
		g.yieldsTo = 0
	}
}
