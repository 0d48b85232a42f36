package sim

import (
	"container/heap"
	"fmt"
	"math/rand/v2"
	"net/netip"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/sim/internal/decision"
	"github.com/ringtail-net/ringtail/sim/internal/runner"
)

// A World is a simulated network of hosts with a clock of its own. One goroutine, the event loop, does
// all its work, one event after the other.
//
// In a world of [Test] any goroutine of the test may call all methods except Step, RunFor, RunUntil
// and Close. Those are for worlds of [New], which belong to one goroutine.
type World struct {
	// T is the test inside of [Test]: use it instead of the outer one. In a world of [New] it is
	// nil.
	T *testing.T

	seed  uint64
	run   *runner.Run
	begin time.Time
	clock func() int64 // nanoseconds since begin

	// Used by the event loop only.
	now        int64
	idle       bool // all goroutines of the program wait
	hosts      []*Host
	switches   []*Switch
	hostPorts  map[netip.Addr]*switchPort // by the address of the host
	routed     bool                       // there is a router between the networks
	nameServer netip.Addr                 // of World.DNS; zero: there is none
	cables     int
	minDelay   int64 // a lower bound of all links' delays, and so of the time from a switch to the host behind it
	partitions []*partition
	holds      []*hold
	held       []heldFrame // in the order of their arrival
	actions    actions
	chaosCount int      // number of calls of Chaos
	scheduled  []*Host  // hosts to drive
	wakes      []func() // functions that wake callers, in order
	arena      frameArena
	buffers    portBuffers
	trace      trace
	decisions  *decision.Log
	stats      Stats
	inRule     atomic.Bool // a cable's rule runs, and nothing else does

	limit  int64 // the latest now; in a stepped world, the longest time since active
	active int64 // when a call was last executed or completed

	// Used in a world of Test only.
	wakeup      chan struct{} // nil in a stepped world
	timer       *time.Timer   // wakes the event loop for the next event
	stuck       bool          // the limit has been reached, or nothing could happen any more
	ended       bool          // the function of the test has returned
	onlyIgnored atomic.Bool   // goroutines remain after the test, and all of them are ignored
	idleCount   atomic.Uint64 // how often the event loop has found that all goroutines wait
	bubble      atomic.Value  // the name of the bubble in stack traces
	page        *pageState    // nil without -sim.report

	// loopMu is held by the event loop, except while it waits. It lets a goroutine outside of
	// the bubble read what belongs to the event loop.
	loopMu sync.Mutex

	mu         sync.Mutex // guards the fields below; a leaf lock
	tasks      taskHeap
	taskCount  uint64
	pendingOps map[api.Ticket]*pendingOp
	freeOps    []*pendingOp // for reuse
	events     events
	names      map[string][]netip.Addr
	logs       map[string][]string // text of Logf that is not in the capture yet, by goroutine
	sleeping   bool                // the event loop waits for the next event, and can be woken
	over       bool                // the event loop has ended
	ignored    []string            // by IgnoreGoroutines
	ending     []*Process          // programs that have not returned since their host crashed
}

// Stats has the counters of a world.
type Stats struct {
	Events   uint64            // frame arrivals, host timers, deadlines, planned actions
	Ops      uint64            // tasks that were executed, such as calls on hosts and on the world
	Sent     uint64            // frames that hosts have sent
	Received uint64            // frames that hosts have received
	Lost     map[string]uint64 // lost frames, by reason

	// Ambiguous counts sockets that different goroutines of a host opened at the
	// same moment for the same address, without different labels: the scheduler
	// decides which goroutine gets which. See [api.WithLabel].
	Ambiguous uint64
}

// ambiguousText explains Stats.Ambiguous where a run does not repeat, or may not.
const ambiguousText = "%d times several goroutines of a host opened sockets for one address at the same moment: see api.WithLabel"

// beginning is the time at which every world begins, as a testing/synctest bubble does.
var beginning = time.Date(2000, 1, 1, 0, 0, 0, 0, time.UTC)

// newWorld makes a world without an event loop.
func newWorld(r *runner.Run) *World {
	w := &World{seed: r.Seed(), run: r, decisions: r.Decisions(), minDelay: int64(time.Hour), begin: beginning, pendingOps: map[api.Ticket]*pendingOp{}, names: map[string][]netip.Addr{}, logs: map[string][]string{}, hostPorts: map[netip.Addr]*switchPort{}}
	w.stats.Lost = map[string]uint64{}
	w.trace.init(w)
	w.newSwitch("lan")
	return w
}

// Seed returns the seed of all random decisions.
func (w *World) Seed() uint64 { return w.seed }

// Rand returns a random source for the program, for instance to choose what to break or to send.
// The seed and the label determine its numbers, and every call begins anew. It is not for several
// goroutines: give each its own label.
func (w *World) Rand(label string) *rand.Rand {
	n := uint64(0)
	for _, c := range []byte(label) {
		n = mix(n, uint64(c))
	}
	return rand.New(rand.NewPCG(w.seed, n))
}

// Now returns the time of the world. It begins with the year 2000.
func (w *World) Now() time.Time { return w.at(w.clock()) }

// isStepped reports whether w is a world of New.
func (w *World) isStepped() bool { return w.wakeup == nil }

// isOver reports whether the event loop of w has ended.
func (w *World) isOver() bool {
	w.mu.Lock()
	defer w.mu.Unlock()
	return w.over
}

func (w *World) at(ns int64) time.Time { return w.begin.Add(time.Duration(ns)) }

func (w *World) ns(t time.Time) int64 { return int64(t.Sub(w.begin)) }

// Stats returns the counters as they are now.
func (w *World) Stats() Stats {
	var s Stats
	w.do(func() {
		s = w.stats
		s.Lost = map[string]uint64{}
		for reason, n := range w.stats.Lost {
			s.Lost[reason] = n
		}
	})
	return s
}

// At calls f when d has passed: in a goroutine of its own, or, in a stepped world,
// within Step. So f may change the network, crash hosts, and use them.
func (w *World) At(d time.Duration, f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.clock()
	w.events.add(now+min(int64(max(d, 0)), forever-now), classAction, 0, func() { w.callProgram(f) })
	w.wake()
}

// callProgram calls a function of the program: in a goroutine, or directly in a stepped world.
func (w *World) callProgram(f func()) {
	if w.isStepped() {
		f()
		return
	}
	if w.ended {
		return
	}
	w.queueWake(func() { // when the hosts have been driven, because a rule must be the only one that runs
		go func() {
			defer w.reportPanic()
			f()
		}()
	})
}

// scheduleArrival schedules the arrival of a frame. Only the event loop calls it.
func (w *World) scheduleArrival(when int64, f frame, to frameReceiver) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.events.addArrival(when, f, to)
}

// A deadline is a timer of the net API.
type deadline struct {
	w *World
	e *event
}

func (d deadline) Stop() bool {
	d.w.mu.Lock()
	defer d.w.mu.Unlock()
	return d.w.events.remove(d.e)
}

func (w *World) deadline(host int, when int64, f func()) api.Timer {
	w.mu.Lock()
	defer w.mu.Unlock()
	e := w.events.add(max(when, w.clock()), classDeadline, host, f)
	w.wake()
	return deadline{w, e}
}

// do runs f as a task of the event loop, and returns when f is done. In a stepped world, inside of a
// rule and after the end of the world it calls f directly.
func (w *World) do(f func()) { w.doAs("", f) }

// doAs is do for functions that change the world. Of those that are posted at one moment, the one
// with the lowest label runs first.
func (w *World) doAs(label string, f func()) {
	if w.inRule.Load() {
		f() // called by the rule
		return
	}
	if w.isStepped() {
		f()
		w.driveScheduled()
		return
	}
	done := make(chan struct{})
	w.mu.Lock()
	if w.over {
		w.mu.Unlock()
		f()
		return
	}
	w.postLocked(&task{key: key{host: worldTasks, label: label}, run: func() {
		f()
		w.queueWake(func() { close(done) })
	}})
	w.mu.Unlock()
	<-done
}

// postLocked adds a task. w.mu is held.
func (w *World) postLocked(t *task) {
	w.taskCount++
	t.key.arrival = w.taskCount
	heap.Push(&w.tasks, t)
	w.wake()
}

// wake wakes the event loop if it sleeps. w.mu is held.
func (w *World) wake() {
	if !w.sleeping {
		return // an event loop that does not sleep finds new tasks by itself; after its end the channel belongs to a bubble that is gone
	}
	w.sleeping = false
	select {
	case w.wakeup <- struct{}{}:
	default:
	}
}

// queueWake adds a function that wakes a caller. These functions run one at a time, in the order in
// which they were added.
func (w *World) queueWake(wake func()) { w.wakes = append(w.wakes, wake) }

// schedule marks a host to be driven.
func (w *World) schedule(h *Host) {
	if !h.scheduled {
		h.scheduled = true
		w.scheduled = append(w.scheduled, h)
	}
}

// driveScheduled drives the marked hosts.
func (w *World) driveScheduled() {
	for i := 0; i < len(w.scheduled); i++ {
		h := w.scheduled[i]
		h.scheduled = false
		h.drive()
	}
	w.scheduled = w.scheduled[:0]
}

// countLoss counts a lost frame, and returns the comment for the capture.
func (w *World) countLoss(reason string) (note string) {
	w.stats.Lost[reason]++
	return "lost: " + reason
}

// step does one thing that can be done at the present time: it wakes a caller, runs a task or fires
// events. It reports whether there was any.
func (w *World) step() bool {
	if len(w.wakes) > 0 {
		wakeCaller := w.wakes[0]
		w.wakes = w.wakes[1:]
		w.idle = false
		w.active = w.now
		wakeCaller()
		return true
	}
	if t := w.nextTask(); t != nil {
		w.stats.Ops++
		w.active = w.now
		t.run()
		w.driveScheduled()
		return true
	}
	return w.fireEvents()
}

func (w *World) nextTask() *task {
	w.mu.Lock()
	defer w.mu.Unlock()
	if len(w.tasks) == 0 {
		return nil
	}
	t := heap.Pop(&w.tasks).(*task)
	if len(w.tasks) > 0 && t.key.createsSocket && t.key.compare(&w.tasks[0].key) == 0 {
		w.stats.Ambiguous++
	}
	return t
}

// fireEvents fires the events that are due, up to the first that is neither a frame nor a host's
// timer, and then drives the hosts that are concerned. It reports whether there was any.
func (w *World) fireEvents() bool {
	var last *event
	for last == nil || last.class <= classClock {
		e := w.takeEvent(last, w.now)
		if e == nil {
			break
		}
		last = e
		w.stats.Events++
		e.fire()
	}
	w.driveScheduled()
	return last != nil
}

// forward forwards the frames that have reached switches while the event loop slept, each at its time.
// The event loop does not wake for them, because waking costs more than forwarding. The program cannot
// notice the difference before the first of them arrives behind its switch.
func (w *World) forward() {
	now := w.now
	for e := w.takeEvent(nil, now-1); e != nil; e = w.takeEvent(e, now-1) {
		w.now = e.when
		w.stats.Events++
		e.fire()
	}
	w.now = now
}

// takeEvent removes the next event that is due and returns it. It recycles the last one.
func (w *World) takeEvent(last *event, now int64) *event {
	w.mu.Lock()
	defer w.mu.Unlock()
	if last != nil && last.to != nil {
		w.events.recycle(last)
	}
	return w.events.take(now)
}

func (w *World) String() string { return fmt.Sprintf("world of seed %d at %v", w.seed, w.Now()) }
