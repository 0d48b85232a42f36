package runner

import (
	"cmp"
	"maps"
	"slices"
	"strings"
)

// CalledFrom ends the error for a goroutine that is stuck in a test file, if code outside of the
// tests has started or called it. The place of that code follows.
const CalledFrom = ", called from "

// leakSeparator joins the leaks of one seed in its signature.
const leakSeparator = "; "

// mayBeHelper reports whether a leak is a send by a goroutine that has only the code of tests. Many
// tests start such a helper, and collect its result only if they fail.
func mayBeHelper(leak string) bool {
	place, wait, _ := strings.Cut(leak, StuckIn)
	return strings.Contains(place, "_test.go:") && wait == "chan send" // and no CalledFrom
}

// A leakCount says how many seeds have each leak.
type leakCount struct {
	seedsWith map[string]int
	examined  int // the seeds that have not failed for another reason
	failed    int
}

// isConstant reports whether a leak occurs in every seed that has not failed for another reason.
func (c leakCount) isConstant(leak string) bool {
	return c.seedsWith[leak] == c.examined && c.failed > 1
}

// countLeaks returns the groups that have leaks. passed is the number of seeds that have passed.
func (y *tally) countLeaks(passed int) ([]*failureGroup, leakCount) {
	leaking := slices.DeleteFunc(slices.Collect(maps.Values(y.failures)), func(g *failureGroup) bool { return len(g.leaks) == 0 })
	count := leakCount{seedsWith: map[string]int{}, examined: passed, failed: y.failed}
	for _, g := range leaking {
		count.examined += g.Seeds
		for _, leak := range g.leaks {
			count.seedsWith[leak] += g.Seeds
		}
	}
	return leaking, count
}

// noteHelpers turns the leaks of a test's helpers into notes, and returns how many seeds have no
// other failure. A helper must be left with every seed, or be among the known ones. Otherwise the
// schedule decides whether it gets stuck, which is the mark of a deadlock.
func (y *tally) noteHelpers(passed int, known []string) (cleared int) {
	leaking, count := y.countLeaks(passed)
	for _, g := range leaking {
		g.leaks = slices.DeleteFunc(g.leaks, func(leak string) bool {
			isHelper := mayBeHelper(leak) && count.isConstant(leak) || slices.Contains(known, leak)
			if isHelper {
				y.addNote(leak, g.Seed)
				y.helpers = append(y.helpers, leak)
			}
			return isHelper
		})
		if len(g.leaks) == 0 {
			delete(y.failures, g.Signature)
			cleared += g.Seeds
		}
	}
	y.failed -= cleared
	return cleared
}

// groupByRarestLeak gives each seed with leaks the signature of its rarest leak, so that a common
// leak does not hide a rare one. It also marks the groups whose leak is constant.
func (y *tally) groupByRarestLeak(passed int) {
	leaking, count := y.countLeaks(passed)
	for _, g := range leaking {
		delete(y.failures, g.Signature)
	}
	for _, g := range leaking {
		rarest := slices.MinFunc(g.leaks, func(a, b string) int { return cmp.Compare(count.seedsWith[a], count.seedsWith[b]) })
		g.Signature, g.headline = Signature(rarest), rarest
		g.constantLeak = count.isConstant(rarest)
		y.merge(g)
	}
}
