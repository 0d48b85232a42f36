package exampletest

import (
	"os"
	"slices"
	"testing"
)

// SkipInSearch skips a load test under "ringtail sim test -sim.all". Such a test counts on Go's own
// scheduler, and each of its seeds would take about as long as the search allows.
func SkipInSearch(t testing.TB) {
	if slices.Contains(os.Args, "-sim.all") {
		t.Skip("a load test is not searched")
	}
}
