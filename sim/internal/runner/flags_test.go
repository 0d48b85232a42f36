package runner

import "testing"

// The flag still accepts numbers.
func TestSeedFlag(t *testing.T) {
	n := uint64(1)
	f := &seedFlag{n: &n}
	for text, want := range map[string]uint64{"18": 18, "0x10": 16, "18446744073709551615": 1<<64 - 1} {
		if err := f.Set(text); err != nil || n != want || f.Get() != want {
			t.Errorf("%s: %d, %v", text, n, err)
		}
	}
	for _, text := range []string{"", "-1", "18446744073709551616", "any"} {
		if f.Set(text) == nil {
			t.Errorf("%q is taken for a seed", text)
		}
	}
}
