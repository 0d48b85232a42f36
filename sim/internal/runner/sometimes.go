package runner

import (
	"fmt"
	"maps"
	"os"
	"regexp"
	"slices"
	"strconv"
	"testing"
)

// Sometimes records whether the run has reached a case. Once reached, the case stays reached.
func (r *Run) Sometimes(reached bool, name string) {
	if reached {
		r.cases.Store(name, true)
	} else {
		r.cases.LoadOrStore(name, false)
	}
}

// caseCounts has the number of seeds that have reached each case of Sometimes, by name.
type caseCounts map[string]uint64

func (c caseCounts) addRun(r *Run) {
	for name, reached := range r.cases.Range {
		n := c[name.(string)]
		if reached.(bool) {
			n++
		}
		c[name.(string)] = n
	}
}

// endRuns is called when all seeds of -sim.runs have passed. A child of -sim.for has only some of the
// search's seeds, so it prints its numbers for addOutput.
func (c caseCounts) endRuns(t *testing.T, seeds int) {
	t.Helper()
	switch {
	case inSearch:
		for name, n := range c {
			fmt.Fprintf(os.Stderr, "sim: sometimes %d %q\n", n, name)
		}
	case seeds > 1:
		c.check(t, uint64(seeds))
	}
}

// countLine matches what endRuns prints in a child.
var countLine = regexp.MustCompile(`sim: sometimes (\d+) (".*")\n`)

// addOutput adds the numbers that a child has printed.
func (c caseCounts) addOutput(output string) {
	for _, m := range countLine.FindAllStringSubmatch(output, -1) {
		n, _ := strconv.ParseUint(m[1], 10, 64) // the pattern has digits only
		if name, err := strconv.Unquote(m[2]); err == nil {
			c[name] += n
		}
	}
}

// check prints the numbers of a search whose seeds have passed, and fails the test for each case that
// was not reached.
func (c caseCounts) check(t *testing.T, seeds uint64) {
	t.Helper()
	for _, name := range slices.Sorted(maps.Keys(c)) {
		if c[name] == 0 {
			t.Errorf("sim: none of %d seeds reached %q, so that case is not tested: run more seeds, or add faults that lead to it", seeds, name)
		} else {
			fmt.Fprintf(os.Stderr, "sim: %s: %d of %d seeds reached %q\n", t.Name(), c[name], seeds, name)
		}
	}
}
