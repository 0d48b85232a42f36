package runner

import (
	"fmt"
	"maps"
	"os"
	"slices"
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
// search's seeds, so it reports its numbers to the parent.
func (c caseCounts) endRuns(t *testing.T, seeds int) {
	t.Helper()
	switch {
	case inSearch:
		for name, n := range c {
			tell(caseMessage, fmt.Sprint(n, " ", name))
		}
	case seeds > 1:
		c.check(t, uint64(seeds))
	}
}

// add adds the numbers of a child.
func (c caseCounts) add(more caseCounts) {
	for name, seeds := range more {
		c[name] += seeds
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
