package runner

import (
	"slices"
	"testing"
)

// A pause can hide a bug as well as expose one: while a reader is paused, the rest of its message
// arrives. A test that retries then passes with every seed, although it always fails under go test.
// So -sim.all adds one run without pauses to the search of each test. That run counts only if it
// finds a failure that the seeds have missed.

// UnpausedSeed is the seed in which -sim.all pauses only the loops that poll.
const UnpausedSeed = 0

// hiddenByPauses ends the cause of a failure of the kind simresult.Hidden.
const hiddenByPauses = "-sim.seed=0 has no pauses and fails, so other seeds may pass only because of theirs"

// addsUnpaused reports whether the search needs a run of UnpausedSeed beside its own seeds.
// Together doesn't, because each of its tests has had one.
func (s *search) addsUnpaused() bool {
	return All() && !hasOneSeed() && s.first != UnpausedSeed && s.t.Name() != Together
}

// keepUnpaused keeps the result of the added run for countUnpaused, if that run has failed. It
// reports false if the child has not run the seed.
func (y *tally) keepUnpaused(t *testing.T, r seedRange) bool {
	if _, skipped := skipReason(t, r.childResult); skipped {
		return true
	}
	if r.last.begun && r.exited() {
		y.unpaused = &r
		return true
	}
	return r.last.begun && r.err == nil
}

// countUnpaused adds the failure of the added run, unless other seeds have it too.
func (y *tally) countUnpaused() {
	r := y.unpaused
	if r == nil || y.skipsAtOnce {
		return
	}
	if g := y.failures[r.signature()]; g != nil && !g.excusable {
		g.failsUnpaused = true
	} else if len(r.last.leaks) == 0 || slices.ContainsFunc(r.last.leaks, y.lacksLeak) {
		y.addFailure(*r)
	}
}

// lacksLeak reports whether no seed that certainly counts has a leak.
func (y *tally) lacksLeak(leak string) bool {
	for _, g := range y.failures {
		if !g.excusable && slices.Contains(g.leaks, leak) {
			return false
		}
	}
	return true
}

// isHidden reports whether pauses are what lets other seeds pass. The alternative is chance, such
// as the order of a map, but then a seed that has passed still passes without its pauses.
func (y *tally) isHidden(t *testing.T, g *failureGroup) bool {
	switch {
	case !g.failsUnpaused:
		return false
	case g.Seeds == 1 && g.Seed == UnpausedSeed && g.Replay == "":
		return true
	case !g.needsNoFault && !g.hasSeededFaults, y.passedSeed == 0:
		return false
	}
	l := *g.list
	l.Seed, l.Start = y.passedSeed, Start(y.passedSeed)
	s := newShrinker(t, "", &l)
	s.want = g.Signature
	_, got, _ := s.run(nil, failureVariable)
	return got == g.Signature
}
