package backoff

import "testing"

// A heuristic that always fails is tried less and less often. After successes it is tried more
// often again.
func TestBackoff(t *testing.T) {
	b := Backoff{Min: 32, Max: 4096}
	tries := func(paid bool, calls int) (n int) {
		for range calls {
			if b.Try() {
				n++
				b.End(paid)
			}
		}
		return n
	}
	if n := tries(true, 100); n != 100 {
		t.Errorf("%d of 100 tries while all pay", n)
	}
	if n := tries(false, 100_000); n < 20 || n > 40 {
		t.Errorf("%d tries in 100,000 calls while none pays", n)
	}
	for b.skip > 0 {
		b.Try()
	}
	tries(true, 20)
	if b.End(false); b.skip != b.Min {
		t.Errorf("after some successes a failure skips %d attempts, want %d", b.skip, b.Min)
	}
}
