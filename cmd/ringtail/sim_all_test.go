package main

import (
	"fmt"
	"regexp"
	"strings"
	"testing"
)

// The tests that run with -sim.all are in internal/tests/overlay.
func TestParseTestArgs(t *testing.T) {
	for line, want := range map[string]string{
		"-sim.all ./... -sim.runs=100":            "true [./...] [-sim.runs=100] []",
		"-sim.runs 5 -run X -v a b --sim.all":     "true [a b] [-sim.runs=5 -run=X -v] []",
		"-sim.all=true a -own value":              "true [a] [-own value] []",
		"-sim.all -own value":                     "true [] [-own value] []",
		"-sim.all a -sim.all=false":               "false [a] [] []",
		"a -args -sim.all":                        "false [a] [] [-args -sim.all]",
		"-run -sim.all":                           "false [] [-run=-sim.all] []",
		"-sim.all -test.count 2 -- -sim.all=true": "true [] [-test.count=2] [-- -sim.all=true]",
	} {
		args := parseTestArgs(strings.Fields(line))
		isOn := args.cutAllFlag()
		if got := fmt.Sprint(isOn, args.packages, args.flags, args.rest); got != want {
			t.Errorf("%s: got %s, want %s", line, got, want)
		}
	}
}

func TestSummaryCountsWhatHasNotRun(t *testing.T) {
	const lines = `{"Dir":"/m/a","Outcome":"begun"}
{"Dir":"/m/a","Test":"TestA","Outcome":"not run"}
{"Dir":"/m/a","Test":"TestB","Outcome":"not run"}
{"Dir":"/m/b","Test":"TestA","Outcome":"not run"}
{"Dir":"/m/a","Test":"TestA","Outcome":"passed"}
{"Dir":"/m/a","Test":"TestB","Outc`
	const want = "\nPackages whose tests have not run: 3 of 5\nTests: 1 passed, 2 not run\n"
	if got := summarizeTests([]byte(lines), "/m", 5); got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestSummaryShowsASharedNoteOnce(t *testing.T) {
	const lines = `{"Dir":"/m","Test":"TestA","Outcome":"passed with notes","Text":"a.go:1"}
{"Dir":"/m","Test":"TestB","Outcome":"passed with notes","Text":"b.go:2"}
{"Dir":"/m","Test":"TestC","Outcome":"passed with notes","Text":"a.go:1"}`
	const want = "  TestA and 1 more in .\n    a.go:1\n  TestB in .\n    b.go:2\n\nTests: 3 passed with notes\n"
	if got := summarizeTests([]byte(lines), "/m", 0); !strings.HasSuffix(got, want) {
		t.Errorf("got %q, want the ending %q", got, want)
	}
}

// The line of TestOld is from a library that records no findings.
func TestSummaryBeginsWithCrashes(t *testing.T) {
	const lines = `{"Dir":"/m","Test":"TestA","Outcome":"flaky","Findings":[{"Section":"flaky","Text":"order"},{"Section":"leak","Text":"send"}]}
{"Dir":"/m","Test":"TestB","Outcome":"need a slow machine","Findings":[{"Section":"need a slow machine","Text":"margin"},{"Section":"crash","Text":"panic"}]}
{"Dir":"/m","Test":"TestOld","Outcome":"flaky","Text":"whole"}`
	const want = `(?s)^\nCrashes.*TestB.*panic.*Leaked.*TestA.*send.*Flaky.*TestA.*order.*TestOld.*whole.*slow machine.*TestB.*margin\n\n` +
		`Tests: 1 need a slow machine, 2 flaky; 1 of them can crash or deadlock\n$`
	if got := summarizeTests([]byte(lines), "/m", 0); !regexp.MustCompile(want).MatchString(got) {
		t.Errorf("got:\n%s", got)
	}
}

func TestLastLineNamesManySkips(t *testing.T) {
	const skips = `{"Dir":"/m","Outcome":"begun"}
{"Dir":"/m","Test":"TestA","Outcome":"skipped","Text":"not today"}
{"Dir":"/m","Test":"TestB","Outcome":"skipped","Text":"a_test.go:7: no network"}
{"Dir":"/m","Test":"TestC","Outcome":"skipped","Text":"no network (lookup a)"}
`
	for passes, want := range map[int]string{
		6: "Tests: 6 passed, 3 skipped; 3 of 9 in . were skipped (2 for this reason: no network)\n",
		7: "Tests: 7 passed, 3 skipped\n",
	} {
		lines := skips + strings.Repeat(`{"Dir":"/m","Test":"TestD","Outcome":"passed"}`+"\n", passes)
		if got := summarizeTests([]byte(lines), "/m", 0); !strings.HasSuffix(got, want) {
			t.Errorf("got %q, want the ending %q", got, want)
		}
	}
}
