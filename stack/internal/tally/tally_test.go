package tally

import (
	"math/rand/v2"
	"testing"
)

func TestCountIsExactAndSeldomReports(t *testing.T) {
	const cores, limit, changes = 4, 2048, 20000
	parts, rng := New(cores, limit), rand.New(rand.NewPCG(1, 2))
	estimate := &parts[0].count.estimate
	sum, reports := 0, 0
	for range changes {
		part, change := &parts[rng.IntN(cores)], rng.IntN(2)*2-1
		before := estimate.Load()
		part.Add(change)
		sum += change
		if estimate.Load() != before {
			reports++
		}
		n := sum + rng.IntN(2*limit/16) - limit/16
		if part.Sum() != sum || part.Exceeds(n) != (sum > n) || part.Exceeds(sum) || !part.Exceeds(sum-1) {
			t.Fatalf("the count is %d: Sum returns %d, and Exceeds(%d) %v", sum, part.Sum(), n, part.Exceeds(n))
		}
	}
	if reports == 0 || reports > changes/16 {
		t.Errorf("%d of %d changes were reported", reports, changes)
	}
}
