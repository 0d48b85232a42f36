// Package passing has tests that pass, or that are skipped, with every seed.
package passing

import "math/rand"

// Toss has two branches, of which one seed covers only one.
func Toss() string {
	if rand.Intn(2) == 0 {
		return "heads"
	}
	return "tails"
}
