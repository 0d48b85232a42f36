package sim

import (
	"fmt"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/sim/internal/page"
	"github.com/ringtail-net/ringtail/sim/internal/runner"
)

// A testRun is the state of a world as part of a test. A stepped world uses only run.
type testRun struct {
	run         *runner.Run
	page        *pageState   // nil without -sim.report
	ended       bool         // the function of the test has returned; used by the event loop only
	bubble      atomic.Value // the name of the bubble in stack traces
	onlyIgnored atomic.Bool  // goroutines remain after the test, and all of them are ignored

	mu      sync.Mutex // guards ignored
	ignored []string   // by IgnoreGoroutines
}

// noteFailure records when the event loop first finds that the test has failed, for -sim.shrink and -sim.report.
func (r *testRun) noteFailure(t *testing.T, now int64) {
	r.run.NoteFailure(t)
	if r.page != nil && !r.ended && r.page.failure.Load() == nil && t.Failed() {
		r.page.failure.CompareAndSwap(nil, &page.Line{At: time.Duration(now)})
	}
}

// progressInterval is how often a search of -sim.for prints its progress. A test shortens it.
var progressInterval = 10 * time.Second

// overlay controls Go's runtime if hasOverlay is true, as under "ringtail sim test".
var overlay, hasOverlay = runner.FindOverlay()

// Test runs f in a world of its own, whose time, randomness and network are simulated: once, with
// the seed of the flag -sim.seed, or, with -sim.runs, with several seeds. With -sim.for=10m it runs
// seed after seed for that time, in processes of their own, on all processors. If f fails, the test
// prints the seed and the command that repeats it. It leaves a capture of the whole network, and
// the list of decisions about its frames. Libraries may keep state from world to world, so a seed
// that fails after others is first tried in a process of its own. If it passes there, the command
// runs the seeds before it, too.
//
// f runs in a bubble of [testing/synctest], whose time advances when all of its goroutines wait for
// each other, for the network or for a time. The rules of that package hold: f uses World.T and not
// the outer t, has no subtests, and does not wait for anything outside, such as a real socket. The
// goroutines of f end before Test does. When f has returned, calls on hosts fail with
// net.ErrClosed. Only the world calls synctest.Wait.
//
// -sim.report=FILE.html writes a page with the messages around the failure, the faults, the
// connections and the logs of [Host.Logf]. It shows the first run of the process that fails, or
// else the last one; a search of -sim.for that passes writes none. With -sim.shrink it has the
// shrunk run beside the full one. The text of the error comes from a second run, in a process of its
// own. A panic in a goroutine that the program has started leaves no messages for the page.
//
// crypto/rand and the functions of math/rand are seeded, too; therefore t must not be parallel. The
// functions of math/rand/v2, the order of maps and the choice of a select have a seed only under
// "ringtail sim test"; under go test, give the program [World.Rand]. During the test Go uses one
// processor, so that goroutines that wake each other nearly always run in the same order.
//
// net.DefaultResolver asks no name server of the machine meanwhile: beyond the machine's hosts file,
// its lookups fail. f may set it to the Resolver of a host's Net, until the world ends.
func Test(t *testing.T, f func(w *World)) {
	t.Helper()
	if runner.Search(t, progressInterval) {
		return
	}
	defer useOneProcessor()()
	if !runFromFlags(t, f) {
		runner.EachSeed(t, func(r *runner.Run) { runIn(t, newWorld(r), f) })
	}
}

// runFromFlags runs the test for the flags -sim.replay and -sim.shrink, and reports whether one of
// them was given.
func runFromFlags(t *testing.T, f func(w *World)) bool {
	t.Helper()
	if l := runner.ShrinkList(t); l != nil {
		runner.Shrink(t, l)
	}
	l := runner.ReplayList(t)
	if l != nil {
		run(t, l.Seed, f)
	}
	return l != nil
}

// Run is Test in one world with the given seed. Use it to keep a seed that has found a bug.
func Run(t *testing.T, seed uint64, f func(w *World)) {
	t.Helper()
	defer useOneProcessor()()
	if l := runner.ShrinkList(t); l != nil && l.Seed == seed {
		runner.Shrink(t, l)
	}
	run(t, seed, f)
}

// run is Run without the flag -sim.shrink, and returns the world that has ended.
func run(t *testing.T, seed uint64, f func(w *World)) *World {
	t.Helper()
	w := newWorld(runner.NewRun(seed))
	if l := runner.ReplayList(t); l != nil && l.Seed == seed {
		w.applyList(l)
	}
	return runIn(t, w, f)
}

// runIn runs f in a world that the caller has made.
func runIn(t *testing.T, w *World, f func(w *World)) *World {
	t.Helper()
	defer w.test.run.ReportStale(t)
	initLibrary()
	seedGlobals(t, w.seed)
	defer closeResolver()()
	if !t.Failed() {
		w.startPage(t)
		defer w.reportEnd(t)
	}
	defer startWatchdog(t, w)()
	defer w.test.run.Record(t)()
	defer overlay.RingtailEnd()
	w.test.inBubble(t, func(t *testing.T) {
		// The goroutines that have started this one may have been preempted. If they ran in the
		// world, they would take another goroutine's turn at a random moment.
		synctest.Wait()
		overlay.RingtailBegin(w.seed)
		w.T, w.loop.begin, w.loop.wakeup = t, time.Now(), make(chan struct{}, 1)
		w.test.bubble.Store(bubbleName())
		w.loop.clock = func() int64 { return int64(time.Since(w.loop.begin)) }
		end := make(chan struct{})
		go w.drive(end)
		t.Cleanup(func() { // cleanups run in reverse order: by now the others, or the context, may have ended goroutines
			w.test.reportRemaining(t)
			close(end)
		})
		defer w.end()
		defer w.reportPanic()
		f(w)
	})
	return w
}

// reportPanic is deferred around each call of a function of the program. If that function panics,
// the process will end. So the report with the seed is printed now.
func (w *World) reportPanic() {
	if v := recover(); v != nil { // not after FailNow and SkipNow
		fmt.Fprintf(os.Stderr, "sim: a panic ends this run: %v\n", v) // first, because the report may have to wait for a goroutine
		w.loop.do(func() {
			fmt.Fprintln(os.Stderr, report(w.T, w))
			w.test.page.abort(fmt.Sprint("panic: ", v))
		})
		panic(v)
	}
}

// end runs when the function of the test has returned. It ends the capture and crashes all hosts,
// which ends the calls that wait for them.
func (w *World) end() {
	var hosts []*Host
	w.loop.do(func() {
		w.trace.finish()
		w.test.ended, w.loop.limit = true, forever
		hosts = w.topology.hosts
	})
	for _, h := range hosts {
		h.Crash()
	}
	time.Sleep(closeTime)
}

// reportEnd logs the report of a run that has failed, and writes the page of -sim.report.
func (w *World) reportEnd(t *testing.T) {
	switch {
	case t.Failed():
		w.test.run.TryAlone(t)
		text := report(t, w)
		if w.test.page != nil {
			text += w.test.page.save(w.test.run.Errors(t, w.trace.identity()))
		}
		t.Log(text)
	case w.test.page != nil:
		w.test.run.PassedPage(t, func() page.Run { return w.pageRun(t, false) })
	}
}

// report writes the capture and the decisions of a failed run to files. It returns a text with
// their names and with the command that repeats the run.
func report(t *testing.T, w *World) string {
	var b strings.Builder
	fmt.Fprintf(&b, "%s %s\n", runner.ReportBegin, w.test.run.RepeatText(t))
	if n := w.loop.ambiguous; n > 0 {
		fmt.Fprintf(&b, "it may not repeat: "+ambiguousText+"\n", n)
	}
	b.WriteString(w.test.run.Save(t, w.trace.bytes()))
	b.WriteString(w.actions.report())
	fmt.Fprintf(&b, "its identity: %s (%s)", w.trace.identity(), runner.Versions())
	return b.String()
}

// Sometimes names a case that a search has to reach, and records whether this run has reached it:
//
//	w.Sometimes(retries > 0, "the client retries")
//
// A search of -sim.runs or -sim.for whose seeds all pass prints how many of them reached each case.
// It fails if none did, because it has not tested that case then. A run of a single seed never
// fails by Sometimes, and each part of -sim.shard counts for itself. Any goroutine may call it, also
// with a mutex held.
//
// The trap: a call that no run executes is unknown to the search. If the call is inside of the rare
// branch, also call Sometimes(false, name) at the start.
func (w *World) Sometimes(reached bool, name string) { w.test.run.Sometimes(reached, name) }
