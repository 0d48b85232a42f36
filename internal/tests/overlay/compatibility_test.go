//go:build overlay

package overlay

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

var (
	// actionList matches the list of faults and repairs in the report of a failed test.
	actionList = regexp.MustCompile(`its .*actions.*:\n((?:\s+\d+\.\d{3}s .*\n)+)`)
	indent     = regexp.MustCompile(`(?m)^[ \t]+`)

	// resultLine matches what a recorded test prints for the comparison.
	resultLine = regexp.MustCompile(`result: .*\n`)
)

// TestChaosOfEarlierReleases runs the tests that were written for earlier releases. Their servers
// must still recover, and their seeds must still give the same faults at the same times. If the
// report is reworded, translate it here: the recorded lists are never edited.
func TestChaosOfEarlierReleases(t *testing.T) {
	packages, err := filepath.Glob("../../../testdata/compatibility/*/chaos")
	if err != nil || len(packages) == 0 {
		t.Fatalf("no release has a test with Chaos: %v", err)
	}
	dir := build(t)
	for _, pkg := range packages {
		want, err := os.ReadFile(filepath.Join(pkg, "faults.txt"))
		if err != nil {
			t.Fatal(err)
		}
		// The command fails, because TestListFaults fails on purpose.
		out, _ := shell(t, dir, "ringtail sim test "+pkg+" -v -vet=off -sim.dir="+dir).CombinedOutput()
		if !strings.Contains(string(out), "--- PASS: TestClusterRecovers") {
			t.Fatalf("%s passed with its own release, and must pass unedited:\n%s", pkg, out)
		}
		var lists []string
		for _, match := range actionList.FindAllStringSubmatch(string(out), -1) {
			lists = append(lists, indent.ReplaceAllString(match[1], ""))
		}
		if got := strings.Join(lists, "\n"); got != string(want) {
			t.Errorf("%s has other faults than with its own release.\ngot:\n%s\nwant:\n%s", pkg, got, want)
		}
	}
}

// TestSeedsOfEarlierReleases runs the seeds and the decision lists that were recorded with earlier releases.
// They must still delay the same operations for the same time.
func TestSeedsOfEarlierReleases(t *testing.T) {
	recordings, err := filepath.Glob("../../../testdata/compatibility/*/seeds")
	if err != nil || len(recordings) == 0 {
		t.Fatalf("no release has recorded seeds: %v", err)
	}
	dir := build(t)
	for _, recording := range recordings {
		want, err := os.ReadFile(filepath.Join(recording, "results.txt"))
		if err != nil {
			t.Fatal(err)
		}
		script := shell(t, dir, "sh commands.sh "+dir)
		script.Dir = recording
		out, err := script.CombinedOutput()
		if err != nil {
			t.Fatalf("%s passed with its own release, and must pass unedited: %v\n%s", recording, err, out)
		}
		if got := strings.Join(resultLine.FindAllString(string(out), -1), ""); got != string(want) {
			t.Errorf("%s has other results than with its own release.\ngot:\n%s\nwant:\n%s", recording, got, want)
		}
	}
}
