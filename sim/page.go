package sim

import (
	"bytes"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/sim/internal/page"
)

// pageFlag is -sim.report. In a child it is a directory, to which the child writes its failed run as
// JSON. The parent makes the page, because it alone has the child's output.
var pageFlag string

// pageHasFailure is true once the page shows a failed run. Later runs do not replace it.
var pageHasFailure atomic.Bool

func init() {
	if testing.Testing() {
		flag.StringVar(&pageFlag, "sim.report", "", "an HTML `file` that shows the first simulation that fails, or else the last one")
	}
}

// A pageState has what a world records for -sim.report only. Its methods do nothing if it is nil.
type pageState struct {
	failure atomic.Pointer[page.Line] // the moment that the page is about; nil: the test has not failed
	strays  strays

	// save is a field, so that only runIn refers to package html/template. Otherwise programs with
	// worlds of New would link it, and its reflection makes the linker keep all exported methods.
	save func(output string) string
}

// ErrorfAt is T.Errorf for an error that is found later than it happened, such as by a check at the end
// of the test. The page of -sim.report shows the messages around the time of the first such error.
// The time is one of [World.Now]. Any goroutine in a world of [Test] may call it.
func (w *World) ErrorfAt(when time.Time, format string, args ...any) {
	w.T.Helper()
	text := fmt.Sprintf(format, args...)
	if w.page != nil {
		first, _, _ := strings.Cut(text, "\n")
		w.page.failure.CompareAndSwap(nil, &page.Line{At: when.Sub(w.begin), Text: first})
	}
	w.T.Error(text)
}

// noteFailure records the time at which the event loop first finds that the test has failed.
func (p *pageState) noteFailure(w *World) {
	if p != nil && !w.ended && p.failure.Load() == nil && w.T.Failed() {
		p.failure.CompareAndSwap(nil, &page.Line{At: time.Duration(w.now)})
	}
}

// abort writes the page of a run that is about to end its process.
func (p *pageState) abort(why string) {
	if p != nil {
		fmt.Fprintln(os.Stderr, strings.TrimSpace(p.save(why)))
	}
}

// startPage makes a world record for -sim.report, if its run may get the page.
func (w *World) startPage(t *testing.T) {
	if pageFlag != "" && !pageHasFailure.Load() {
		w.page = &pageState{strays: strays{}, save: func(output string) string { return w.savePage(t, output) }}
	}
}

// failedPage writes the page of a run that has failed, and returns a line for the report.
func (w *World) failedPage(t *testing.T) string {
	if w.page == nil {
		return ""
	}
	return w.savePage(t, w.outputOfRerun(t))
}

// passedPage writes the page of a run that has passed, unless more seeds follow.
func (w *World) passedPage(t *testing.T) {
	if w.page != nil && searchID == "" && !w.followed {
		// The log of a test that passes is not shown.
		fmt.Fprintf(os.Stderr, "sim: %s passes with seed %d; %s\n", t.Name(), w.seed, writePage(t, w.pageRun(t, false)))
	}
}

// savePage writes the page of a failed run, or in a child its data. It returns a line to append to the report.
func (w *World) savePage(t *testing.T, output string) string {
	r := w.pageRun(t, true)
	r.Output = output
	if searchID == "" {
		return "\n" + writePage(t, r)
	}
	pageHasFailure.Store(true)
	data, err := json.Marshal(r)
	must(err)
	_ = os.WriteFile(runFile(pageFlag, w.seed), data, 0o666) // childRun reports a missing file
	return ""
}

func runFile(dir string, seed uint64) string { return filepath.Join(dir, fmt.Sprintf("%d.json", seed)) }

// outputOfRerun returns the errors of a failed run. Package testing does not give a test its own log, so
// a child repeats the run.
func (w *World) outputOfRerun(t *testing.T) string {
	if searchID != "" {
		return "" // the parent has them
	}
	output, err := rerun(t, fmt.Sprintf("-sim.seed=%d", w.seed), "-sim.replay="+flags.replay)
	switch {
	case err == nil:
		return "The error is in the output of go test: the seed passed when it was repeated for this page."
	case !strings.Contains(output, w.trace.identity()):
		return testLog(output) + "\n\nThat is the error of a second run of the seed, which differs from the run below."
	}
	return testLog(output)
}

// reportLine matches the beginning of the report, which follows the errors of a run.
var reportLine = regexp.MustCompile(`(?m)^\s*(?:\S+\.go:\d+: )?` + reportBegin)

// testLog returns what the test has printed in a child during its last seed.
func testLog(output string) string {
	seeds := seedLine.Split(output, -1)
	output = reportLine.Split(seeds[len(seeds)-1], 2)[0]
	return strings.TrimSpace(strings.ReplaceAll(testingLine.ReplaceAllString(output, ""), "\n    ", "\n"))
}

// pageDir returns the value of -sim.report for children.
func pageDir(t *testing.T) string {
	if pageFlag == "" || pageHasFailure.Load() {
		return ""
	}
	return t.TempDir()
}

// childRun returns the failed run that a child has saved in dir, with the child's output.
func childRun(t *testing.T, dir string, seed uint64, output string) page.Run {
	var r page.Run
	if data, err := os.ReadFile(runFile(dir, seed)); err != nil || json.Unmarshal(data, &r) != nil {
		r = page.Run{Test: t.Name(), Seed: seed, Failed: true, Note: "The run left no messages: it ended its process, or did not fail again."}
	}
	r.Output = testLog(output)
	return r
}

// page writes the page of the seed that has failed, and returns a line for the report.
func (s *search) page() string {
	seeds := seedLine.FindAllStringSubmatch(s.failed.output, -1)
	if s.pageDir == "" || len(seeds) == 0 {
		return ""
	}
	seed, err := strconv.ParseUint(seeds[len(seeds)-1][1], 10, 64)
	must(err)
	return "\n" + writePage(s.t, childRun(s.t, s.pageDir, seed, s.failed.output))
}

// startShrinkPage replays the file of -sim.shrink, before the search may replace it. The returned
// function replays the shrunk file, writes the page of both runs, and returns a line for the report.
func startShrinkPage(t *testing.T) (finish func() string) {
	if pageDir(t) == "" {
		return func() string { return "" }
	}
	seed := readFlagFile(t, flags.shrink).seed
	replay := func(title, file string) page.Run {
		dir := pageDir(t)
		output, _ := rerun(t, "-sim.replay="+file, "-sim.report="+dir) // childRun finds out how it ended
		r := childRun(t, dir, seed, output)
		r.Title = title
		return r
	}
	full := replay("The full run", flags.shrink)
	return func() string { return "\n" + writePage(t, replay("The shrunk run", resultFile()), full) }
}

// writePage writes the file of -sim.report, and returns a line with its name. It fails the test if
// it cannot.
func writePage(t *testing.T, runs ...page.Run) string {
	pageHasFailure.Store(runs[0].Failed)
	var b bytes.Buffer
	must(page.Write(&b, runs...))
	name, err := filepath.Abs(pageFlag)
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
