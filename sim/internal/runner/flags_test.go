package runner

import "testing"

// The flag still accepts numbers.
func TestSeedFlag(t *testing.T) {
	f := &seedFlag{n: 1}
	for text, want := range map[string]uint64{"18": 18, "0x10": 16, "18446744073709551615": 1<<64 - 1} {
		if err := f.Set(text); err != nil || f.n != want || f.Get() != want {
			t.Errorf("%s: %d, %v", text, f.n, err)
		}
	}
	for _, text := range []string{"", "-1", "18446744073709551616", "any"} {
		if f.Set(text) == nil {
			t.Errorf("%q is taken for a seed", text)
		}
	}
}
