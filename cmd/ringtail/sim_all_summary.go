package main

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
)

// A testResult is what package sim records for one test of -sim.all, as a line of JSON. The command and the
// library can be of different releases, so a field must keep its name and meaning.
//
// A package begins with a line "begun", whose text is advice for the user. Each of its tests then has a line "not run",
// which a later line replaces.
type testResult struct {
	Dir, Test string
	Outcome   string // the name of one of outcomes
	Text      string // the distinct failures, or the reason of a skip
}

// outcomes lists what can become of a test, in the order of the summary. The flaky tests come last, where the user looks.
var outcomes = []struct{ name, heading string }{
	{"passed", ""},
	{"passed with notes", "Passed, but left goroutines that can never wake; they may be idle workers:"},
	{"need a slow machine", "Failed only on a slow machine, which does not change the exit status:"},
	{"skipped", "Skipped:"},
	{"partly skipped", "Skipped with some seeds, and passed with the others:"},
	{"incomplete", "The search was not completed:"},
	{"failed", "Failed with the only seed; -sim.runs=100 shows whether they are flaky:"},
	{"always fail", "Failed with every seed, so they are not flaky:"},
	{"flaky", "Flaky tests:"},
	{"not run", ""},
}

// readResults returns the results in the lines that the test binaries have recorded, ordered by their packages.
func readResults(lines []byte) (results []testResult) {
	type test struct{ dir, name string }
	hasRun := map[test]bool{}
	for line := range bytes.Lines(lines) {
		var r testResult
		if json.Unmarshal(line, &r) == nil { // an interrupt may have cut off the last line
			results = append(results, r)
			hasRun[test{r.Dir, r.Test}] = r.Outcome != "not run"
		}
	}
	slices.SortStableFunc(results, func(a, b testResult) int { return cmp.Compare(a.Dir, b.Dir) })
	return slices.DeleteFunc(results, func(r testResult) bool { return r.Outcome == "not run" && hasRun[test{r.Dir, r.Test}] })
}

// summarizeTests returns the summary of the lines that the test binaries have recorded. Directories are relative to dir.
// packages is the number of packages that have tests, or 0 if go test has certainly run all of them.
func summarizeTests(lines []byte, dir string, packages int) string {
	results := readResults(lines)
	begun, advice := map[string]bool{}, ""
	for _, r := range results {
		begun[r.Dir] = true
		if r.Outcome == "begun" && r.Text != "" {
			advice = r.Text + "\n"
		}
	}

	var text strings.Builder
	var counts []string
	for _, outcome := range outcomes {
		group := slices.DeleteFunc(slices.Clone(results), func(r testResult) bool { return r.Outcome != outcome.name })
		if len(group) == 0 {
			continue
		}
		counts = append(counts, fmt.Sprint(len(group), " ", outcome.name))
		if outcome.heading == "" {
			continue
		}
		fmt.Fprintf(&text, "\n%s\n", outcome.heading)
		if outcome.name == "passed with notes" {
			group = mergeEqual(group)
		}
		for _, r := range group {
			fmt.Fprintf(&text, "  %s in %s\n", r.Test, relativeDir(dir, r.Dir))
			for line := range strings.Lines(strings.TrimSpace(r.Text) + "\n") {
				text.WriteString("    " + line)
			}
		}
	}
	fmt.Fprintf(&text, "\nTests: %s\n", cmp.Or(strings.Join(counts, ", "), "none"))
	if packages > len(begun) {
		fmt.Fprintf(&text, "Packages whose tests have not run: %d of %d\n", packages-len(begun), packages)
	}
	return text.String() + advice
}

// mergeEqual makes one result of those with the same package and text. A helper that many tests use gives them all the same note.
func mergeEqual(results []testResult) (merged []testResult) {
	for len(results) > 0 {
		first, before := results[0], len(results)
		results = slices.DeleteFunc(results, func(r testResult) bool { return r.Dir == first.Dir && r.Text == first.Text })
		if others := before - len(results) - 1; others > 0 {
			first.Test += fmt.Sprintf(" and %d more", others)
		}
		merged = append(merged, first)
	}
	return merged
}

// relativeDir returns dir as the go command accepts it in base.
func relativeDir(base, dir string) string {
	below, err := filepath.Rel(base, dir)
	switch {
	case err != nil || !filepath.IsLocal(below):
		return dir
	case below == ".":
		return below
	}
	return "./" + below
}
