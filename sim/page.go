package sim

import (
	"fmt"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/sim/internal/page"
	"github.com/ringtail-net/ringtail/sim/internal/runner"
)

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
	if w.test.page != nil {
		first, _, _ := strings.Cut(text, "\n")
		w.test.page.failure.CompareAndSwap(nil, &page.Line{At: when.Sub(w.loop.begin), Text: first})
	}
	w.T.Error(text)
}

// abort writes the page of a run that is about to end its process.
func (p *pageState) abort(why string) {
	if p != nil {
		fmt.Fprintln(os.Stderr, strings.TrimSpace(p.save(why)))
	}
}

// startPage makes a world record for -sim.report, if its run may get the page.
func (w *World) startPage(t *testing.T) {
	if runner.WantsPage() {
		w.test.page = &pageState{strays: strays{}, save: func(output string) string {
			data := w.pageRun(t, true)
			data.Output = output
			return w.test.run.FailedPage(t, data)
		}}
		w.trace.keepsTail = true
	}
}
