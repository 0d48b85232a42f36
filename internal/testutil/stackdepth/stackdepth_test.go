package stackdepth

import "testing"

//go:noinline
func use1000(i int) byte {
	var b [1000]byte
	return b[i]
}

func TestOfIgnoresRarePaths(t *testing.T) {
	calls := 0
	need := Of(func() {
		if calls++; calls%4 == 0 {
			grow(0)
		}
		use1000(0)
	})
	if need < 800 || need > 1200 { // a frame of up to 128 bytes needs no room of its own
		t.Errorf("a frame of 1,000 bytes needs %d", need)
	}
}
