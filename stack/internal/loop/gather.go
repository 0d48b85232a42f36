package loop

import (
	"cmp"
	"runtime"
	"time"

	gvsync "gvisor.dev/gvisor/pkg/sync"
)

const (
	// maxCallGap is the longest time, in ns, from a gathered call to the next call or to the end of the
	// yield. After a longer gap, a goroutine is probably computing, and the call has waited in vain.
	maxCallGap = int64(500 * time.Microsecond)
	// timeSlice is the gap, in ns, from which a goroutine has probably used up Go's time slice of 10 ms.
	timeSlice = int64(8 * time.Millisecond)
	// callsToResume is how many calls must follow each other without such a gap before calls are gathered
	// again. Handlers that compute never make so many, whereas a pause for the garbage collector costs
	// only a few doorbells.
	callsToResume = 16
	// yieldsPerGosched is how many yields share one that also serves Go's global run queue.
	yieldsPerGosched = 8
)

// gathering lets the goroutines that a burst of packets has woken share one doorbell. The leader yields
// to them, their calls are deferred meanwhile, and the leader sends the packets when it runs again.
type gathering struct {
	gatherers atomicInt64 // how many goroutines will call endGathering; the poller and a leader may overlap
	burst     atomicBool  // a turn has probably woken several goroutines; a single one has nothing to wait for
	yieldedAt atomicInt64 // when the current yield began, or 0
	calledAt  atomicInt64 // when the last call of the current yield was made, or 0
	resumeIn  atomicInt64 // how many more calls MayGather refuses
	sliceAt   atomicInt64 // the number of the last yield that had a gap of a time slice, or 0
	lostSlice atomicBool  // a goroutine that keeps computing has probably had a time slice since the last round
	yields    atomicInt64 // the number of yields so far
}

// IsGathering implements direct.Transport.
func (l *Loop) IsGathering() bool { return l.gather.burst.Load() && l.gather.gatherers.Load() > 0 }

// MayGather implements direct.Transport.
func (l *Loop) MayGather() bool { return l.IsGathering() && l.gather.addCall(l.clock.Nanos()) }

// addCall records a call, and reports whether it may wait for others.
func (g *gathering) addCall(now int64) bool {
	g.checkGap(g.yieldedAt.Load(), g.calledAt.Swap(now), now)
	if g.resumeIn.Load() > 0 {
		g.resumeIn.Add(-1)
		return false
	}
	return true
}

// beginYield returns the number of the yield.
func (g *gathering) beginYield(now int64) int64 {
	g.yieldedAt.Store(now)
	g.calledAt.Store(0)
	return g.yields.Add(1)
}

func (g *gathering) endYield(now int64, toAll bool) {
	g.checkGap(g.yieldedAt.Swap(0), g.calledAt.Swap(0), now)
	if toAll {
		g.lostSlice.Store(false) // so long a yield nearly always has a gap; the next yields show whether it recurs
	}
}

// checkGap looks for a goroutine that has computed since the last call, or else since the yield began.
func (g *gathering) checkGap(yieldedAt, lastCall, now int64) {
	if lastCall != 0 && now-lastCall >= maxCallGap {
		g.resumeIn.Store(callsToResume)
	}
	if since := cmp.Or(lastCall, yieldedAt); since == 0 || now-since < timeSlice {
		return
	}
	// A goroutine that keeps computing usually gets a time slice in every second yield. The garbage collector and
	// other processes take the CPU less often, and beside them small rounds need an eighth less CPU time.
	yield := g.yields.Load()
	if last := g.sliceAt.Swap(yield); last != 0 && yield-last <= 2 {
		g.lostSlice.Store(true)
	}
}

// lostSliceLately reports whether a goroutine that computes may be waiting in Go's global run queue.
// It would have had a time slice in one of the last two yields that served that queue.
func (g *gathering) lostSliceLately() bool {
	at := g.sliceAt.Load()
	return at != 0 && g.yields.Load()-at <= 2*yieldsPerGosched
}

func (g *gathering) setBurst(burst bool) {
	if g.burst.Load() != burst {
		g.burst.Store(burst)
	}
}

// expectsCalls reports whether the leader should yield before it sleeps, so that the goroutines that
// it has just woken can make their next calls. A write then also carries the deferred ACK.
func (l *Loop) expectsCalls() bool {
	return l.leaders.TakeWoken() || l.has(DeferredAcks|DeferredWrites|DeferredReads)
}

// beginGathering promises a call of endGathering.
func (l *Loop) beginGathering() { l.gather.gatherers.Add(1) }

// yield moves the caller to the end of its P's run queue, behind the goroutines that it has woken. After
// runtime.Gosched, the caller would also wait for every preempted goroutine, or an idle CPU would resume
// it too early. But the goroutines of the global queue, which include the readers of kernel sockets, get
// only one in 61 runs while the local queue is not empty. So some yields are a Gosched, and so is one
// with toAll, for which the woken goroutines may have overflowed into the global queue.
func (l *Loop) yield(toAll bool) {
	number := l.gather.beginYield(l.clock.Nanos())
	l.runOthers(toAll || number%yieldsPerGosched == 0)
	if l.Has(DeferredAcks) {
		l.runOthers(false) // the goroutines that an accept has started are behind the caller
	}
	if l.expectsYieldingWriter() {
		l.runOthers(true)
	}
	l.gather.endYield(l.clock.Nanos(), toAll)
}

// expectsYieldingWriter reports whether a yield should end with the global run queue, because the
// woken goroutines have not responded and a bare ACK would be sent next. The writer of grpc-go calls
// runtime.Gosched before it flushes a short response. On devices in memory, which include those of a
// simulation, an ACK is too cheap to change the order of the goroutines for it.
func (l *Loop) expectsYieldingWriter() bool {
	onlyAcksWait := l.Has(DeferredAcks) && !l.has(DeferredWrites|DeferredReads)
	return onlyAcksWait && l.Patient() && !l.gather.lostSliceLately()
}

// yieldToScheduler moves the caller to the end of Go's global run queue, or of its P's run queue.
func yieldToScheduler(global bool) {
	if global {
		runtime.Gosched()
	} else {
		gvsync.Goyield()
	}
}

// endGathering sends the packets of the gathered calls.
func (l *Loop) endGathering() {
	l.gather.gatherers.Add(-1)
	l.gather.setBurst(false)
	l.RunPosted()
}
