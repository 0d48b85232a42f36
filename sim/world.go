package sim

import (
	"errors"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/netip"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/wrap/pcapng"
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

	seed uint64
	loop eventLoop
	test testRun

	// Used by the event loop only, except for the names in topology.
	topology   topology
	barriers   barriers
	decisions  *decision.Log
	trace      trace
	actions    actions
	chaosCount int // number of calls of Chaos
	arena      frameArena
	buffers    portBuffers
	stats      Stats // the counters of frames; loop has the others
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

// newWorld returns a world whose event loop does not run yet.
func newWorld(r *runner.Run) *World {
	w := &World{
		seed: r.Seed(), decisions: r.Decisions(), test: testRun{run: r},
		stats:    Stats{Lost: map[string]uint64{}},
		loop:     eventLoop{begin: beginning, limit: int64(defaultLimit), minDelay: int64(time.Hour)},
		topology: topology{hostPorts: map[netip.Addr]*switchPort{}, names: map[string][]netip.Addr{}},
	}
	w.loop.pendingOps, w.loop.logs = map[api.Ticket]*pendingOp{}, map[string][]string{}
	w.trace.declare(pcapng.Interface{Name: "events", Description: "words of the program"})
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
func (w *World) Now() time.Time { return w.loop.at(w.loop.clock()) }

// SetTCP chooses the TCP of all hosts whose [HostConfig] names none: [stack.TCPRingtail] or
// [stack.TCPGVisor]. It panics for another name, and if the world has a host already.
//
// Without a call they use Ringtail's. That holds also in a program that links package gvisorlink, so
// an import does not change the run of a seed. In a replay they use the TCP of the list.
func (w *World) SetTCP(tcp string) {
	err := decision.CheckTCP(tcp)
	w.loop.do(func() {
		if len(w.topology.hosts) > 0 {
			err = errors.New("it must come before the first host")
		}
		if err == nil {
			w.decisions.SetTCP(tcp)
		}
	})
	if err != nil {
		panic(fmt.Errorf("sim: SetTCP: %w", err))
	}
}

// Stats returns the counters as they are now.
func (w *World) Stats() (s Stats) {
	w.loop.do(func() {
		s = w.stats
		s.Events, s.Ops, s.Ambiguous, s.Lost = w.loop.eventsFired, w.loop.tasksRun, w.loop.ambiguous, maps.Clone(s.Lost)
	})
	return s
}

// At calls f when d has passed: in a goroutine of its own, or, in a stepped world,
// within Step. So f may change the network, crash hosts, and use them.
func (w *World) At(d time.Duration, f func()) {
	now := w.loop.clock()
	w.loop.postEvent(now+min(int64(max(d, 0)), forever-now), classAction, 0, func() { w.callProgram(f) })
}

// callProgram calls a function of the program: in a goroutine, or directly in a stepped world.
func (w *World) callProgram(f func()) {
	if w.loop.isStepped() {
		f()
		return
	}
	if w.test.ended {
		return
	}
	w.loop.queueWake(func() { // when the hosts have been driven, because a rule must be the only one that runs
		go func() {
			defer w.reportPanic()
			f()
		}()
	})
}

// countLoss counts a lost frame, and returns the comment for the capture.
func (w *World) countLoss(reason string) (note string) {
	w.stats.Lost[reason]++
	return "lost: " + reason
}

func (w *World) String() string { return fmt.Sprintf("world of seed %d at %v", w.seed, w.Now()) }
