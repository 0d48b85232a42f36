package sim

import (
	"cmp"
	"fmt"
	"hash/crc32"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"time"

	"github.com/ringtail-net/ringtail/sim/internal/preempt"
	"github.com/ringtail-net/ringtail/sim/internal/process"
	"github.com/ringtail-net/ringtail/sim/internal/runner"
)

// These values of go test's flags apply inside of a world, so that a seed gives the same run on every machine. The
// timeout is in virtual time, so a deadlock reaches it at once.
const (
	containedTimeout  = 10 * time.Minute // runner.TimedOut has it in words
	containedParallel = 8
)

// A testBinary is the main function of this test binary, as the only process of a world.
type testBinary struct {
	w         *World
	container *process.Container
	tempDir   runner.TempDir
	failure   string // the first error, if the simulator has found it; it begins with its place
	// dump holds the stacks for that error, or the report of the panic that has terminated the
	// process.
	dump string

	leaks    []string // an error for each place at which a goroutine is stuck after the tests
	leakDump string   // those errors, with the stacks
}

// runTestBinary runs TestMain and the test of w.T's name on a host, and gives w.T the result.
func runTestBinary(w *World) {
	if runner.Realism() >= 3 {
		w.SetDate(runner.Start(w.seed))
	}
	w.SetRealism(runner.Realism())
	w.IgnoreGoroutines("") // as when a test binary exits
	b := &testBinary{w: w}
	b.makeTempDir()
	b.container = &process.Container{
		TempDir: b.tempDir.Path, Refused: b.skip, Panicked: b.notePanic, Bubble: w.beginBubble,
		Waiting: func() { w.loop.idleCount.Add(1) }, // for the watchdog
	}
	defer b.cleanUp()
	w.test.giveUp.Store(new(b.skip))

	h := w.Host("test")
	owner := &hostProcess{net: h.plainNet(h.Net)}
	owner.net.Enter = w.delayed(owner.net.Enter)
	defer owner.net.CloseAll()
	ended := make(chan error, 1)
	c := h.processConfig(owner, h.Disk())
	c.Clock = h.creep
	c.Ended = func(err error) { ended <- err }
	owner.Process = process.New(c)

	test := w.T.Name()
	if test == runner.Together {
		test = ""
	}
	main, restore := testingHooks.RingtailInner(test, containedTimeout, containedParallel)
	if w.realism >= 3 {
		w.loop.do(func() { w.test.boundPorts = map[uint16]bool{} })
		w.test.schedule.AllowLongStalls()
		b.container.SetFileTimes(w.Now())
		planHooks.RingtailWatch(b.afterTests, w.test.schedule.Suspend)
	}
	hideArgs := runner.ShowProgramArgs()
	b.container.Start(owner.Process, func() { preempt.Allow(main) })
	err := <-ended
	hideArgs()
	restore()
	b.conclude(err)
}

// delayed returns a function like enter that lets the seed delay each socket call, before and after it.
func (w *World) delayed(enter func() (leave func())) func() (leave func()) {
	return func() func() {
		if runner.InOwnBubble() { // the event loop stands still, so the call would look like a deadlock
			w.test.skipExisting("its synctest bubble uses a socket from outside of the bubble")
		}
		if currentProcess() == nil { // one call of the simulator makes another
			return enter()
		}
		w.delayCall()
		leave := enter()
		return func() {
			leave()
			w.delayCall()
		}
	}
}

// makeTempDir gives the process a directory of its own for temporary files. Its name is the same whenever
// the seed runs alone, because a test may send a path over a socket. It is short, for the paths of Unix sockets.
func (b *testBinary) makeTempDir() {
	sum := crc32.ChecksumIEEE(fmt.Append(nil, b.w.T.Name(), b.w.seed))
	dir, err := runner.MakeTempDir(filepath.Join(os.TempDir(), fmt.Sprintf("sim%05x", sum>>12)))
	if err != nil {
		b.w.T.Fatal("sim:", err)
	}
	b.tempDir = dir
	must(os.Setenv("TMPDIR", dir.Path))
}

// cleanUp removes the temporary files of the process, and gives its other files the machine's time.
func (b *testBinary) cleanUp() {
	b.container.RestoreFileTimes()
	b.tempDir.Remove()
}

// skip ends the operating-system process, and reports the seed as skipped. Any goroutine outside of the process may call it.
func (b *testBinary) skip(reason string) {
	runner.SkipSeed(runner.Uncontained + reason)
	b.cleanUp()
	os.Exit(1)
}

// notePanic is called in the goroutine that has panicked, while the other goroutines of the process can still be seen.
func (b *testBinary) notePanic(value any) {
	text, all := fmt.Sprint(value), stacks()
	if strings.HasPrefix(text, "deadlock: ") { // the goroutines of the test's own bubble are the cause
		all[0] = strings.Join(all, "\n\n")
	}
	if !strings.HasPrefix(text, "test timed out") {
		b.dump += fmt.Sprintf("panic: %s\n\n%s\n\n", text, all[0])
		b.awaitServer(text) // the process may end meanwhile, so the dump is set first
		return
	}
	// The place of this panic is in package testing, so it would not tell one deadlock from another.
	b.failure = waitingTest(all) + runner.TimedOut
	b.dump = fmt.Sprintf("    %s\n\n%s\n\n", b.failure, strings.Join(all[1:], "\n\n"))
}

// testFrame matches the place of a function in a test file.
var testFrame = regexp.MustCompile(`\n\t.*/(\S+_test\.go:\d+)`)

// waitingTest returns the place at which the first test waits that does not only wait for other tests.
func waitingTest(stacks []string) string {
	for _, stack := range stacks {
		isTest := strings.Contains(stack, "\ntesting.tRunner(")
		waitsForTests := strings.Contains(stack, "\ntesting.(*T).Run(") || strings.Contains(stack, "\ntesting.(*T).Parallel(")
		if m := testFrame.FindStringSubmatch(stack); m != nil && isTest && !waitsForTests {
			return m[1]
		}
	}
	return "testing.go:1"
}

// conclude fails or skips World.T according to how the process has ended.
func (b *testBinary) conclude(exit error) {
	t := b.w.T
	ended, skipped, message := testingHooks.RingtailOutcome()
	switch {
	case exit == nil && skipped:
		runner.SkipSeed(cmp.Or(firstLines(message), "the test has skipped itself"))
		t.SkipNow()
	case exit == nil && !ended:
		b.skip("it or TestMain calls os.Exit(0) before the test is over")
	case exit == nil && b.dump == "" && len(b.leaks) == 0:
		return
	}
	if reason := limitIn(message + b.dump); reason != "" {
		b.skip(reason)
	}
	if reason := b.missingServer(message + b.dump); reason != "" {
		runner.NoteMissingServer(runner.Uncontained + reason)
	}
	switch {
	case b.failure != "":
		runner.FailSeed(b.failure)
	case b.dump != "":
		runner.CrashSeed(b.dump)
	case message != "" && !skipped:
		runner.FailSeed(firstLines(message))
	case exit == nil:
		runner.LeakSeed(b.leaks)
	case len(b.leaks) > 0: // only the other seeds show whether TestMain fails because of the leaks
		runner.LeakSeed(append(b.leaks, exitText(exit)))
		t.Log(exitText(exit))
	default:
		t.Log(exitText(exit))
	}
	fmt.Fprint(os.Stderr, b.dump, b.leakDump)
	t.Fail()
}

// exitText returns the error for a test binary that has failed without a message.
func exitText(exit error) string {
	status, _, _ := strings.Cut(exit.Error(), "\n")
	return "the test binary has ended with " + status
}

// firstLines returns the beginning of what a test has logged, as one line with its place. The first line
// of an error of testify is empty, and its text follows a stack trace.
func firstLines(message string) string {
	first, rest, _ := strings.Cut(message, "\n")
	if place := strings.TrimSpace(first); !strings.HasSuffix(place, ":") || strings.Contains(place, " ") {
		return place
	}
	if _, text, ok := strings.Cut(rest, "\tError: "); ok {
		rest, _, _ = strings.Cut(text, "\tTest: ")
	}
	lines := strings.SplitN(strings.TrimSpace(rest), "\n", 3)
	return strings.Join(strings.Fields(first+strings.Join(lines[:min(len(lines), 2)], " ")), " ")
}
