package runner

import (
	"bytes"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringtail-net/ringtail/sim/internal/page"
)

// pageHasFailure is true once the page shows a failed run. Later runs do not replace it.
var pageHasFailure atomic.Bool

// WantsPage reports whether -sim.report was given, and its page does not show a failed run yet.
func WantsPage() bool { return flags.report != "" && !pageHasFailure.Load() }

// PassedPage writes the page of a run that has passed, unless more seeds follow in this process.
func (r *Run) PassedPage(t *testing.T, data func() page.Run) {
	if searchID == "" && (!r.followed || r.taints.Load()) {
		// The log of a test that passes is not shown.
		fmt.Fprintf(os.Stderr, "sim: %s passes with seed %d; %s\n", t.Name(), r.seed, writePage(t, data()))
	}
}

// FailedPage writes the page of a failed run, or in a child its data. It returns a line to append to the report.
func (r *Run) FailedPage(t *testing.T, data page.Run) string {
	if searchID == "" {
		return "\n" + writePage(t, data)
	}
	pageHasFailure.Store(true)
	text, err := json.Marshal(data)
	must(err)
	_ = os.WriteFile(runFile(flags.report, r.seed), text, 0o666) // childRun reports a missing file
	return ""
}

func runFile(dir string, seed uint64) string { return filepath.Join(dir, fmt.Sprintf("%d.json", seed)) }

// Errors returns the errors of a failed run with the identity, for its page. Package testing does not give
// a test its own log, so a child repeats the run.
func (r *Run) Errors(t *testing.T, identity string) string {
	if searchID != "" {
		return "" // the parent has them
	}
	c := rerun(t, r.seed, fmt.Sprintf("-sim.seed=%d", r.seed), "-sim.replay="+flags.replay)
	switch {
	case c.err == nil:
		return "The error is in the output of go test: the seed passed when it was repeated for this page."
	case !strings.Contains(c.output, identity):
		return c.log() + "\n\nThat is the error of a second run of the seed, which differs from the run below."
	}
	return c.log()
}

// pageDir returns the value of -sim.report for children.
func pageDir(t *testing.T) string {
	switch {
	case !WantsPage():
		return ""
	case searchID != "":
		return flags.report // the directory in which this child's parent looks
	}
	return t.TempDir()
}

// childRun returns the failed run that a child has saved in dir, with the child's output.
func childRun(t *testing.T, dir string, seed uint64, c childResult) page.Run {
	var r page.Run
	if data, err := os.ReadFile(runFile(dir, seed)); err != nil || json.Unmarshal(data, &r) != nil {
		r = page.Run{Test: t.Name(), Seed: seed, Failed: true, Note: "The run left no messages: it ended its process, or did not fail again."}
	}
	r.Output = c.log()
	return r
}

// page writes the page of the seed that has failed, and returns a line for the report.
func (s *search) page() string {
	c := s.failed.childResult
	if s.pageDir == "" || !c.last.begun || searchID != "" { // the parent of a child writes the page
		return ""
	}
	return "\n" + writePage(s.t, childRun(s.t, s.pageDir, c.last.seed, c))
}

// startShrinkPage replays the file of -sim.shrink, before the search may replace it. The returned
// function replays the shrunk file, writes the page of both runs, and returns a line for the report.
func startShrinkPage(t *testing.T, seed uint64, shrunkFile string) (finish func() string) {
	if !WantsPage() {
		return func() string { return "" }
	}
	replay := func(title, file string) page.Run {
		dir := pageDir(t)
		c := rerun(t, seed, "-sim.replay="+file, "-sim.report="+dir) // childRun finds out how it ended
		r := childRun(t, dir, seed, c)
		r.Title = title
		return r
	}
	full := replay("The full run", flags.shrink)
	return func() string { return "\n" + writePage(t, replay("The shrunk run", shrunkFile), full) }
}

// writePage writes the file of -sim.report, and returns a line with its name. It fails the test if
// it cannot.
func writePage(t *testing.T, runs ...page.Run) string {
	pageHasFailure.Store(runs[0].Failed)
	var b bytes.Buffer
	must(page.Write(&b, runs...))
	name, err := filepath.Abs(flags.report)
	if err == nil {
		_ = os.MkdirAll(filepath.Dir(name), 0o777) // if it fails, WriteFile reports an error
		err = os.WriteFile(name, b.Bytes(), 0o666)
	}
	if err != nil {
		t.Fail()
		return fmt.Sprintf("its page (-sim.report) could not be written: %v", err)
	}
	return "its page: " + name
}
