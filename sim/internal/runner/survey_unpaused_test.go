package runner

import (
	"os"
	"strings"
	"testing"
)

func TestUnpausedRunAddsOnlyNewFailures(t *testing.T) {
	failing := func(seed uint64, r seedResult) seedRange {
		r.begun, r.seed = true, seed
		return seedRange{first: seed, n: 1, childResult: childResult{last: r}}
	}
	leaking := func(leaks string) seedResult { return seedResult{leaks: strings.Fields(leaks)} }
	for name, c := range map[string]struct {
		other, unpaused seedResult
		counts          bool
	}{
		"the same error":      {seedResult{firstError: "a"}, seedResult{firstError: "a"}, false},
		"another error":       {seedResult{firstError: "a"}, seedResult{firstError: "b"}, true},
		"an excusable error":  {seedResult{firstError: "a", excusable: true}, seedResult{firstError: "a"}, true},
		"some of their leaks": {leaking("a b"), leaking("a"), false},
		"a further leak":      {leaking("a"), leaking("a b"), true},
	} {
		unpaused := failing(UnpausedSeed, c.unpaused)
		y := &tally{failures: map[Signature]*failureGroup{}, unpaused: &unpaused}
		y.addFailure(failing(1, c.other))
		if y.countUnpaused(); (y.failed == 2) != c.counts {
			t.Errorf("%s: %d seeds have failed", name, y.failed)
		}
	}
}

func TestUnfinishedUnpausedRunIsNoPass(t *testing.T) {
	s := &search{t: t, total: 2, passed: 2, tally: &tally{}}
	s.add(seedRange{isAdded: true, childResult: childResult{err: errOverdue}}, true)
	if problem := s.problem(); !strings.HasSuffix(problem, "-sim.seed=0") {
		t.Errorf("the problem is %q", problem)
	}
	s.tally = &tally{}
	s.add(seedRange{isAdded: true, childResult: childResult{err: os.ErrNotExist}}, false)
	if s.problem() == "" {
		t.Error("a run that could not start is no problem")
	}
}
