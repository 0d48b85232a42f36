package sim

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"
)

// reportFailure logs hasFailed when the event loop finds for the first time that the test has failed.
// Only children of shrink do that.
func (w *World) reportFailure() {
	if reportsFailure && !w.failureReported && w.T.Failed() {
		w.failureReported = true
		w.T.Log(hasFailed)
	}
}

// A shrinker searches for the decisions that a failure needs. Each run is a process of its own,
// because some failures end their process.
type shrinker struct {
	t             *testing.T
	list          *decisionList
	dir           string // for the files of the runs
	want          signature
	byFingerprint bool // the runs identify frames by fingerprint
	allJitter     bool // the runs record the jitter of each frame
	runs          int
	begin         time.Time
	firstRun      time.Duration // how long the first run took
	longest       time.Duration
	shortest      []decision // the shortest list with which the test failed so far
	delayed       string     // the losses that late frames have replaced; empty: none
}

// shrink searches the file of -sim.shrink for a minimal list of decisions with which the test fails.
// It reports the list by t.Fatal, so shrink does not return.
func shrink(t *testing.T) {
	t.Helper()
	s := &shrinker{t: t, list: readFlagFile(t, flags.shrink), dir: t.TempDir(), begin: time.Now()}
	all := s.list.decisions
	matched, got, output := s.run(all)
	if s.want = got; got == "" {
		t.Fatalf("sim: with the decisions of %s the test does not fail:\n%s", flags.shrink, output)
	}
	finishPage := startShrinkPage(t)
	s.byFingerprint = true
	least, done := minimize(matched, s.fails, s.more)
	if done && slices.ContainsFunc(least, decision.isDrawn) {
		least, done = s.minimizeJitter(least)
	}
	if done {
		before := least
		least, done = delayLosses(least, s.allFrames, s.fails, s.more)
		s.delayed = fewerLosses(before, least)
	}
	s.byFingerprint = false // the final list has numbers, and a fingerprint can change where the number does not
	if len(least) > 0 {
		if _, same := s.fails(least); !same {
			t.Errorf("sim: found by their numbers, the following do not bring it about; that should not be")
		}
	}
	if done && len(least) > 1 {
		least, done = minimize(least, s.fails, s.more)
	}
	t.Fatal(s.result(len(all), least, done) + finishPage())
}

// minimizeJitter searches for the frames whose jitter the failure needs, if the jitter of all
// frames of a direction is one decision in the list. If it is interrupted and has a longer list, it
// returns the given one.
func (s *shrinker) minimizeJitter(some []decision) (least []decision, done bool) {
	each := s.allFrames(some)
	if each == nil {
		return some, false
	}
	each = slices.DeleteFunc(each, func(d decision) bool { return isJitter(d) && d.arg == noJitter })
	if least, done = minimize(each, s.fails, s.more); len(least) > len(some) && !done {
		return some, false
	}
	return least, done
}

// allFrames runs the test with some decisions, and returns a line for each frame that was sent. A frame
// without a fault has a jitter of zero. The result is nil if the test does not fail in the same way.
func (s *shrinker) allFrames(ds []decision) []decision {
	s.allJitter = true
	each, got, _ := s.run(ds)
	s.allJitter = false
	if got != s.want {
		return nil
	}
	return each
}

// fails is the function fails of minimize.
func (s *shrinker) fails(ds []decision) (matched []decision, same bool) {
	matched, got, _ := s.run(ds)
	if got != s.want {
		return nil, false
	}
	fmt.Fprintf(os.Stderr, "sim: run %d, %v: the test still fails with %s\n", s.runs, time.Since(s.begin).Round(time.Millisecond), plural(len(matched), "decision"))
	if s.shortest == nil || len(matched) <= len(s.shortest) {
		s.shortest = matched
		_ = s.byNumber(matched).writeFile(resultFile()) // result reports an error
	}
	return matched, true
}

// plural returns a number with a noun whose plural ends in s, such as "1 run" or "2 runs".
func plural(n int, noun string) string {
	if n == 1 {
		return "1 " + noun
	}
	return fmt.Sprintf("%d %ss", n, noun)
}

// resultFile returns the name of the file with the shortest list. It exists from the first success
// on. An interrupted search can be continued with that file.
func resultFile() string {
	if strings.HasSuffix(flags.shrink, shrunkSuffix) {
		return flags.shrink
	}
	return strings.TrimSuffix(flags.shrink, listSuffix) + shrunkSuffix
}

// more reports whether there may be another run.
func (s *shrinker) more() bool {
	const reserve = 2 * time.Second
	end, limited := s.t.Deadline()
	return s.runs < flags.budget && (!limited || time.Until(end) > s.longest+reserve)
}

// result writes the shortest list to its file, and returns the text for the test's log.
func (s *shrinker) result(of int, least []decision, done bool) string {
	var b strings.Builder
	runs := fmt.Sprintf("%s, %v", plural(s.runs, "run"), time.Since(s.begin).Round(time.Millisecond))
	enough := fmt.Sprintf("%d of %d decisions are enough", len(least), of)
	if len(least) == 1 {
		enough = fmt.Sprintf("one of %s is enough", plural(of, "decision"))
	}
	switch {
	case len(least) == 1 && done:
		fmt.Fprintf(&b, "sim: %s (%s)\n", enough, runs)
	case len(least) == 0:
		fmt.Fprintf(&b, "sim: it fails if nothing is done to any frame (%s): decisions have no part in this\n", runs)
	case !done:
		fmt.Fprintf(&b, "sim: %s; there was no more time or budget to look for fewer (%s); to go on:\n\t%s\n",
			enough, runs, command(s.t, "sim.shrink", resultFile()))
	default:
		fmt.Fprintf(&b, "sim: %s, and none of them can be left out (%s)\n", enough, runs)
	}
	l := s.byNumber(least)
	shown := slices.Clone(l.decisions) // jitter last, because there may be very much of it
	slices.SortStableFunc(shown, func(a, b decision) int { return compareBool(isJitter(a), isJitter(b)) })
	for _, d := range shown[:min(len(least), 20)] {
		fmt.Fprintf(&b, "\t%v\n", d)
	}
	if n := len(least) - 20; n > 0 {
		fmt.Fprintf(&b, "\tand %d more\n", n)
	}
	if s.delayed != "" {
		fmt.Fprintf(&b, "jitter, which also delays the frames behind it, replaces losses that only cost time: %s\n", s.delayed)
	}
	fmt.Fprintf(&b, "the failure: %s\n", s.want)
	name := resultFile()
	if err := l.writeFile(name); err != nil {
		fmt.Fprintf(&b, "they could not be written: %v", err)
		return b.String()
	}
	fmt.Fprintf(&b, "they are in %s; to see them happen, in the directory of the test:\n\t%s\n", name, command(s.t, "sim.replay", name))
	b.WriteString("to keep them, put that file into testdata/sim, and repeat it with sim.Replay")
	return b.String()
}

// byNumber returns a list that identifies frames by number.
func (s *shrinker) byNumber(ds []decision) *decisionList {
	l := &decisionList{test: s.list.test, seed: s.list.seed, tcp: s.list.tcp, decisions: slices.Clone(ds)}
	for i := range l.decisions {
		l.decisions[i].byFingerprint = frameID{}
	}
	return l
}

// matchedFile is the file with the decisions of a run that matched a frame.
const matchedFile = "met" + listSuffix

// run runs the test with some decisions. It returns those that matched a frame, and the signature
// of the failure, if there is one.
func (s *shrinker) run(ds []decision) (left []decision, got signature, output string) {
	s.runs++
	name := filepath.Join(s.dir, "candidate"+listSuffix)
	out := filepath.Join(s.dir, "out")
	l := s.byNumber(ds)
	if s.byFingerprint {
		l.decisions = ds
	}
	if err := errors.Join(os.RemoveAll(out), os.Mkdir(out, 0o777), l.writeFile(name)); err != nil {
		s.t.Fatal(err)
	}
	begin, variable := time.Now(), failureVariable
	if s.allJitter {
		variable = jitterVariable
	}
	c, err := testCommand(s.t.Context(), s.t, variable, s.limit(),
		"-sim.replay="+name, "-sim.dir="+out, "-sim.record="+filepath.Join(out, matchedFile))
	if err != nil {
		s.t.Fatal(err)
	}
	p, err := c.CombinedOutput()
	s.longest = max(s.longest, time.Since(begin))
	if s.firstRun == 0 {
		s.firstRun = s.longest
	}
	output = string(p)
	var exit *exec.ExitError
	switch {
	case err == nil:
		return nil, "", output
	case !errors.As(err, &exit):
		s.t.Fatalf("sim: run %d: %v", s.runs, err)
	}
	if l, err := readListFile(filepath.Join(out, matchedFile)); err == nil {
		ds, s.list.tcp = l.decisions, l.tcp // the test may have chosen another TCP than the list
	}
	if got = signatureOf(output); got == "" {
		got = signature(exit.String())
	}
	return ds, got, output
}

// limit returns how long a run may take. A run that takes much longer than the first one is stuck,
// which is another failure.
func (s *shrinker) limit() time.Duration {
	if s.firstRun == 0 {
		return 5 * time.Minute
	}
	return 10 * (time.Second + s.firstRun)
}
