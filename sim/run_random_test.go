package sim

import (
	"fmt"
	"maps"
	"math/rand"
	"slices"
	"sync"
	"testing"

	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// The functions of math/rand repeat with the seed, and differ between seeds.
func TestMathRand(t *testing.T) {
	var drawn [3]int64
	for i, seed := range []uint64{1, 1, 2} {
		Run(t, seed, func(*World) { drawn[i] = rand.Int63() })
	}
	if drawn[0] != drawn[1] || drawn[0] == drawn[2] {
		t.Errorf("seeds 1, 1 and 2: %v", drawn)
	}
}

// Goroutines that are started at one moment and make no call on a host run in the same order,
// unless the machine interrupts them.
func TestOrderOfGoroutines(t *testing.T) {
	if testenv.Race {
		t.Skip("the race detector shuffles goroutines")
	}
	runs := testenv.Size(40, 200, 200)
	orders := map[string]int{}
	for range runs {
		var mu sync.Mutex
		var order []int
		Run(t, 1, func(*World) {
			var all sync.WaitGroup
			for i := range 20 {
				all.Go(func() {
					mu.Lock()
					defer mu.Unlock()
					order = append(order, i)
				})
			}
			all.Wait()
		})
		orders[fmt.Sprint(order)]++
	}
	if most := slices.Max(slices.Collect(maps.Values(orders))); most < runs*3/4 {
		t.Errorf("%d orders, the most frequent one in %d of %d runs", len(orders), most, runs)
	}
}
