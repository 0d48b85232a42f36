// Package leader elects one of the goroutines that wait for the same devices to wait for all of
// them: the Leader/Followers pattern.
//
//	g := leader.New(leader.Config{Turner: d})
//	w.Reset()
//	err := g.Wait(ctx, w, 0) // until another goroutine, or a turn of d, calls g.Signal(w)
//
// The leader sleeps in the Turner and runs its turns, so a packet is processed by a goroutine that
// waits for one. The others, the followers, are parked. A leader that leaves promotes a follower, or
// leaves the role open. In the latter case the next goroutine that waits becomes the leader. A Turner
// may have a background poller, a goroutine that leads while no waiter does ([Group.StandBy]).
//
// Note: Signal calls Turner.Wake with the lock of the group held, so Wake must not wait for a
// lock that is held where Signal is called.
package leader

import (
	"context"
	"runtime"
	"sync"
	"sync/atomic"
	"time"

	"github.com/ringtail-net/ringtail/internal/backoff"
)

// A Turner is what the leader waits for: see api.Turner, which has the same methods.
type Turner interface {
	Turn() bool
	Sleep(deadline time.Time) error
	Wake()
}

// Config configures a Group.
type Config struct {
	// Turner may be nil: then all waiters are parked.
	Turner Turner

	// Open allows a leader to leave the role open, because the Turner has a background poller that
	// leads after PollerDelay. The goroutine that waits next becomes the leader. Most often this is
	// the goroutine that has just left, and the next packet is for it, too. Then the packet wakes no
	// other goroutine.
	Open bool

	// Eager makes the background poller lead at once after [Group.PromoteIfOpen], if no goroutine waits. It is for a
	// Turner whose packets may be for goroutines that wait in other groups.
	Eager bool

	// AllRan is called when the last of the signalled followers has begun to run: see [Group.HasSignalledFollowers].
	// If it is nil, they are not counted.
	AllRan func()
}

// A Group is the goroutines that wait for one Turner. Its methods may be called by any goroutine.
type Group struct {
	Config
	made               time.Time
	asleep             atomic.Bool  // a leader in Wait is inside Turner.Sleep
	touched            atomic.Bool  // see Touch
	polledAt           atomic.Int64 // when the last Poll began that has found a packet
	signalledFollowers atomic.Int64 // how many followers were signalled and have not run since
	deferredAt         atomic.Int64 // when MayDefer last returned true for these followers, or 0

	mu            sync.Mutex // guards the following, and waiters
	leader        *Waiter
	yieldsTo      int64         // for how many followers the leader still waits in yield
	followers     Waiter        // a ring of the followers that may lead, oldest first
	poller        Waiter        // the background poller
	caller        Waiter        // the goroutine in Lead
	elections     uint64        // how often waiters became leaders
	seenElections uint64        // elections at the last StandBy
	pollerParked  bool          // until there is no leader
	timer         *time.Timer   // of the poller
	openSince     time.Duration // when the role was left open; 0 if it is not open
	watched       watch         // the context whose end wakes the leader

	// Two heuristics. They delay other goroutines if their assumption is wrong, so they back off.
	leaveOpen      backoff.Backoff // assumes that a leader that leaves waits again soon
	countSignalled backoff.Backoff // assumes that signalled followers run soon, and do not compute for long
}

const (
	// maxOpen is how long the role may be open for leaveOpen to count as successful: about twice the
	// time that it takes to wake a follower.
	maxOpen = 100 * time.Microsecond

	// If no call follows a deferred one for this long, a goroutine computes, and the deferred call has waited for it.
	contended = 500 * time.Microsecond
)

// New returns a group without waiters.
func New(c Config) *Group {
	g := &Group{Config: c, made: time.Now()}
	g.followers.next, g.followers.prev = &g.followers, &g.followers
	g.leaveOpen = backoff.Backoff{Min: 32, Max: 4096}
	g.countSignalled = g.leaveOpen
	g.poller.Reset()
	return g
}

// A Waiter is a goroutine in a wait. The zero value needs a Reset.
type Waiter struct {
	// NeverLeads is set for a waiter that must not lead.
	NeverLeads bool

	// ReusesContext is set for a waiter whose next wait will probably have the same context. The group then goes on
	// watching that context after the wait, which saves allocations. It releases the context when the context ends, when
	// a leader has another one, and in ReleaseContext.
	ReusesContext bool

	ch         chan struct{} // holds one signal
	signalled  bool
	parked     bool    // it is, or will be, in a receive from ch
	counted    bool    // in Group.signalledFollowers
	next, prev *Waiter // in Group.followers
}

// Reset prepares w for a wait, and drops earlier signals. The goroutine that will wait calls it.
func (w *Waiter) Reset() {
	if w.ch == nil {
		w.ch = make(chan struct{}, 1)
	}
	select {
	case <-w.ch:
	default:
	}
	w.signalled = false
}

func (w *Waiter) wake() {
	select {
	case w.ch <- struct{}{}:
	default:
	}
}

// leave removes w from the followers, if it is one.
func (w *Waiter) leave() {
	if w.next != nil {
		w.next.prev, w.prev.next = w.prev, w.next
		w.next, w.prev = nil, nil
	}
}

// Signal ends the Wait of w, or the next one.
func (g *Group) Signal(w *Waiter) {
	g.mu.Lock()
	defer g.mu.Unlock()
	w.signalled = true
	if w.parked {
		w.counted = w.counted || g.count()
		w.wake()
	}
	if g.leader == w {
		g.wakeLeader()
	}
}

// HasSignalledFollowers reports whether a follower was signalled and has not run since. Followers that are signalled while the
// heuristic countSignalled is turned off are not counted.
func (g *Group) HasSignalledFollowers() bool { return g.signalledFollowers.Load() > 0 }

// MayDefer reports whether a caller may queue its op, because signalled followers will probably add theirs. Config.AllRan is
// called when the last of these followers runs, and executes the ops together. So after it has queued the op, the caller checks
// HasSignalledFollowers again. If the followers get no CPU, the background poller has its next round within [PollerDelay].
func (g *Group) MayDefer() bool { return g.HasSignalledFollowers() && g.deferOne() }

func (g *Group) deferOne() bool {
	now, last := g.clock(), time.Duration(g.deferredAt.Load())
	if last != 0 && now-last >= contended {
		return false
	}
	g.deferredAt.Store(int64(now))
	if g.touch(); last == 0 {
		g.mu.Lock()
		defer g.mu.Unlock()
		if g.pollerParked {
			g.pollerParked = false
			g.poller.wake()
		}
	}
	return true
}

// Yield lets the goroutines run that are ready but were not signalled, such as the handlers of new connections. Its caller is
// about to sleep for the Turner. It counts as a signalled follower meanwhile, so the packets of those goroutines leave together.
func (g *Group) Yield() {
	g.mu.Lock()
	counted := g.count()
	g.mu.Unlock()
	if runtime.Gosched(); counted {
		g.mu.Lock()
		defer g.mu.Unlock()
		g.ran()
	}
}

// count adds a goroutine to signalledFollowers, unless they are not counted now. g.mu is held.
func (g *Group) count() (counted bool) {
	if g.AllRan == nil || !g.countSignalled.Try() {
		return false
	}
	if g.signalledFollowers.Add(1) == 1 {
		g.deferredAt.Store(0)
	}
	return true
}

// Touch reports whether a goroutine should run a turn before it waits: no woken follower is about to submit ops. If so, the
// background poller goes on standing by, as after an election. A poller that leads would be woken by every packet.
func (g *Group) Touch() bool {
	if g.HasSignalledFollowers() {
		return false
	}
	g.touch()
	return true
}

func (g *Group) touch() {
	if !g.touched.Load() {
		g.touched.Store(true)
	}
}

// Poll calls poll, which polls for a packet as a leader would, if Touch allows it. It returns the result. While polls
// succeed, a role that was left open does not count as neglected.
func (g *Group) Poll(poll func() (found bool)) bool {
	if !g.Touch() {
		return false
	}
	began := g.clock()
	found := poll()
	if found {
		g.polledAt.Store(int64(began))
	}
	return found
}

// Wait returns nil when w is signalled, or the error of ctx or of the Turner. It runs up to spin turns
// before it sleeps. If ctx has already ended, it runs at most one turn and does not sleep.
func (g *Group) Wait(ctx context.Context, w *Waiter, spin int) error {
	if ctx.Err() != nil {
		spin = 1
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	defer g.resign(w)
	for !w.signalled {
		mayLead := g.Turner != nil && !w.NeverLeads
		switch {
		case mayLead && spin > 0:
			spin--
			g.mu.Unlock()
			g.Turner.Turn()
			g.mu.Lock()
		case ctx.Err() != nil:
			return ctx.Err()
		case !mayLead || g.leader != nil && g.leader != w:
			g.follow(ctx, w)
		default:
			if err := g.lead(ctx, w); err != nil {
				return err
			}
			if g.Open && !w.signalled && g.leader == w && g.HasSignalledFollowers() && g.leaveOpen.Try() {
				// The turn was for others. One of them will probably wait again soon, and lead.
				g.open()
				g.follow(ctx, w)
			}
		}
	}
	return nil
}

// follow parks w until it is signalled or promoted, or ctx ends. g.mu is held, and released while w is
// parked.
func (g *Group) follow(ctx context.Context, w *Waiter) {
	w.parked = true
	if g.Turner != nil && !w.NeverLeads {
		if g.leader == &g.poller {
			g.Turner.Wake() // the poller leaves, and promotes w
		}
		last := g.followers.prev
		w.prev, w.next = last, &g.followers
		last.next, g.followers.prev = w, w
	}
	g.mu.Unlock()
	if done := ctx.Done(); done == nil {
		<-w.ch // takes half the time of a select
	} else {
		select {
		case <-w.ch:
		case <-done:
		}
	}
	g.mu.Lock()
	w.leave()
	w.parked = false
	if w.counted {
		w.counted = false
		g.ran()
	}
}

// ran records that a counted goroutine has begun to run. g.mu is held, and may be released meanwhile.
func (g *Group) ran() {
	if g.signalledFollowers.Add(-1) == 0 {
		if last := time.Duration(g.deferredAt.Load()); last != 0 {
			g.countSignalled.End(g.clock()-last < contended)
		}
		g.mu.Unlock()
		g.AllRan()
		g.mu.Lock()
	}
	if g.yieldsTo > 0 {
		if g.yieldsTo--; g.yieldsTo == 0 {
			g.leader.wake()
		}
	}
}

// lead makes w the leader. It yields, sleeps and runs a turn. g.mu is held, and released meanwhile.
func (g *Group) lead(ctx context.Context, w *Waiter) error {
	if g.openSince != 0 {
		g.leaveOpen.End(g.clock()-max(g.openSince, time.Duration(g.polledAt.Load())) < maxOpen)
	}
	if g.leader != w {
		g.setLeader(w)
	}
	g.watch(ctx, w.ReusesContext)
	if g.yield(w); w.signalled || ctx.Err() != nil {
		return nil
	}
	g.asleep.Store(true)
	g.mu.Unlock()
	err := g.Turner.Sleep(time.Time{})
	g.asleep.Store(false)
	if err == nil {
		g.Turner.Turn()
	}
	g.mu.Lock()
	return err
}

// yield parks the leader until as many followers have run as are signalled now, because their ops are its next work. After
// runtime.Gosched any processor could resume it, and its followers would move there too. g.mu is held, and released meanwhile.
func (g *Group) yield(w *Waiter) {
	if g.yieldsTo = g.signalledFollowers.Load(); g.yieldsTo > 0 {
		g.mu.Unlock()
		<-w.ch
		g.mu.Lock()
		g.yieldsTo = 0
	}
}

// resign ends the leadership of w, if it leads. g.mu is held.
func (g *Group) resign(w *Waiter) {
	switch {
	case g.leader != w:
	case g.Open && w.signalled && g.hasFollowers() && g.leaveOpen.Try():
		g.open()
	default:
		g.promote()
	}
}

// open leaves the role to the goroutine that waits next. g.mu is held.
func (g *Group) open() {
	g.setLeader(nil)
	g.openSince = g.clock()
}

// hasFollowers reports whether there is a follower to promote. g.mu is held.
func (g *Group) hasFollowers() bool { return g.followers.next != &g.followers }

// HasFollowers reports whether a goroutine that may lead is parked, or was signalled and has not run since.
func (g *Group) HasFollowers() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.hasFollowers()
}

// promote makes the first follower the leader. g.mu is held.
func (g *Group) promote() {
	if !g.hasFollowers() {
		g.setLeader(nil)
		return
	}
	w := g.followers.next
	w.leave()
	g.setLeader(w)
	w.wake()
}

// setLeader makes w the leader; nil means that there is none. g.mu is held.
func (g *Group) setLeader(w *Waiter) {
	g.leader, g.openSince = w, 0
	if !g.watched.isKept {
		g.watched.release()
	}
	switch {
	case w == nil && g.pollerParked:
		g.pollerParked = false
		if g.Open {
			g.elections++ // makes the poller wait for PollerDelay first, because the leader may return soon
		}
		g.poller.wake()
	case w != nil && w != &g.poller:
		g.elections++
	}
}

// PromoteIfOpen promotes a follower if the role was left open. It is for a goroutine that will not
// wait again soon.
func (g *Group) PromoteIfOpen() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.openSince != 0 {
		g.promote()
	}
	if g.Eager && g.leader == nil {
		g.seenElections = g.elections
		g.touched.Store(false)
		g.poller.wake()
	}
}

func (g *Group) wakeLeader() {
	if g.yieldsTo > 0 {
		g.leader.wake()
	} else if g.asleep.Load() {
		g.Turner.Wake()
	}
}

// clock returns the time since the group was made, for the heuristics.
func (g *Group) clock() time.Duration { return time.Since(g.made) }
