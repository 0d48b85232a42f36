//go:build overlay

package overlay

import (
	"regexp"
	"strings"
	"testing"
)

func TestPausesHideNoFailure(t *testing.T) {
	dir := build(t)
	search := func(command string) testReport {
		return readReport(t, shell(t, dir, "cd testdata/bubbles && "+command+" -vet=off -json -sim.dir="+dir))
	}
	r := search("ringtail sim test -sim.all -run Unpaused -sim.runs=6 " + fixedDay)
	const hidden = "Failed without the search's pauses"
	for _, c := range []struct{ test, heading, want, wrong string }{
		{"TestUnpausedGreetsOften", hidden, `never welcome(?s:.*)in 1 of 7 seeds(?s:.*)in parts(?s:.*)test's log`, "order of a map"},
		{"TestUnpausedGreetsQuickly", hidden, `in 1 of 7 seeds`, "order of a map"},
		{"TestUnpausedGreetsTwice", hidden, `in [1-5] of 6 seeds`, "order of a map"},
		{"TestUnpausedHasBadLuck", "Flaky tests", `of 6 seeds(?s:.*)order of a map`, "pauses|test's log"},
		{"TestUnpausedIsPartitioned", "Failed with every seed", `lost packet: .*\n.*THE TEST .*server(?s:.*)test's log`, "without faults|repeat this run"},
	} {
		r.want(t, c.test, "fail", "")
		e := entryOf(r.stderr, c.test)
		if !strings.HasPrefix(e.heading, c.heading) || !regexp.MustCompile(c.want).MatchString(e.text) || regexp.MustCompile(c.wrong).MatchString(e.text) {
			t.Errorf("%s: want %q without %q under %q, got:\n%s\n%s", c.test, c.want, c.wrong, c.heading, e.heading, e.text)
		}
	}
	wantPatterns(t, r.stderr, "Tests: 3 passed, 1 always fail, 3 fail without pauses, 1 flaky\n")

	// The command repeats the failure, and prints the log that the summary has promised.
	entry := strings.Split(strings.TrimSpace(entryOf(r.stderr, "TestUnpausedGreetsOften").text), "\n")
	search(entry[len(entry)-1]).want(t, "TestUnpausedGreetsOften", "fail", "(?s)never welcome.*ringtailtest: the link")
}
