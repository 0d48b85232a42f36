package runner

import (
	"cmp"
	"maps"
	"slices"
)

// groupByRarestLeak gives each seed with leaks the signature of its rarest leak, so that a common
// leak does not hide a rare one. It also marks a group as a constant leak if its leak occurs in
// every seed that has not failed for another reason. passed is the number of seeds that have
// passed.
func (y *tally) groupByRarestLeak(passed int) {
	leaking := slices.DeleteFunc(slices.Collect(maps.Values(y.failures)), func(g *failureGroup) bool { return len(g.leaks) == 0 })
	examined, seedsWith := passed, map[string]int{}
	for _, g := range leaking {
		delete(y.failures, g.Signature)
		examined += g.Seeds
		for _, leak := range g.leaks {
			seedsWith[leak] += g.Seeds
		}
	}
	for _, g := range leaking {
		rarest := slices.MinFunc(g.leaks, func(a, b string) int { return cmp.Compare(seedsWith[a], seedsWith[b]) })
		g.Signature = Signature(rarest)
		g.constantLeak = seedsWith[rarest] == examined && y.failed > 1
		y.merge(g)
	}
}
