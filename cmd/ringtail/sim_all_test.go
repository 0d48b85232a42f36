package main

import (
	"fmt"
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
	const want = "\nTests: 1 passed, 2 not run\nPackages whose tests have not run: 3 of 5\n"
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
