//go:build overlay

package overlay

import (
	"regexp"
	"strings"
	"testing"
)

// If a seed fails without an error of its test, the summary has the exit status and the output.
func TestSummaryExplainsAnExit(t *testing.T) {
	dir := build(t)
	const search = searchExisting + " -vet=off -json ./goleak ./killed"
	r := readReport(t, shell(t, dir, search+" -sim.runs=2 -sim.dir="+dir))
	r.want(t, "TestStopsItsWorker", "pass", "")
	r.want(t, "TestForgetsASender", "fail", "found unexpected goroutines")
	for _, want := range []string{
		`TestForgetsItsWorker in ./goleak\n    the test binary has ended with exit status 1\n` +
			`(    .*\n)*.*goleak: .*found unexpected goroutines:\n.*startWorker`,
		`TestIsKilled in ./killed\n    the test binary has ended with signal: killed\n` +
			`(    .*\n)*.*out of memory`,
	} {
		if !regexp.MustCompile(want).MatchString(r.stderr) {
			t.Errorf("the summary lacks %q:\n%s", want, r.stderr)
		}
	}
	all := r.stderr + r.output["TestForgetsItsWorker"] + r.output["TestForgetsASender"]
	if strings.Contains(all, "process_verdict.go") {
		t.Errorf("a line of the simulator is blamed:\n%s", all)
	}
}
