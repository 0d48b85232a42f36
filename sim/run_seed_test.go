package sim

import (
	"regexp"
	"testing"
)

// Each process has another random seed. It is printed before a goroutine can end the process, and
// in the report of a failure.
func TestRandomSeed(t *testing.T) {
	seen := map[string]bool{}
	for range 2 {
		out, err := child(t, "dials at one moment", "-test.v=false", "-sim.seed=random", "-sim.dir="+t.TempDir())
		m := regexp.MustCompile(`(?s)sim: the random seed is (\d+)\n.*sim: this was seed (\d+);.* -sim\.seed=(\d+)\n`).FindStringSubmatch(out)
		if err == nil || m == nil || m[1] != m[2] || m[2] != m[3] || seen[m[1]] {
			t.Errorf("%v, %q, after %v:\n%s", err, m, seen, out)
			continue
		}
		seen[m[1]] = true
	}
}

// A search that is given no seed begins with a random one, which differs between searches.
func TestSearchRandomSeed(t *testing.T) {
	seen := map[string]bool{}
	for range 2 {
		out, err := child(t, "passes", "-sim.for=1ms")
		m := regexp.MustCompile(`sim: TestChild: seeds from (\d+) on`).FindStringSubmatch(out)
		if err != nil || m == nil || seen[m[1]] {
			t.Fatalf("%v, %q, after %v:\n%s", err, m, seen, out)
		}
		seen[m[1]] = true
	}
}
