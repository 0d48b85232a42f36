package afpacket

import (
	"testing"

	"golang.org/x/sys/unix"
)

func TestSeparates(t *testing.T) {
	for _, test := range []struct {
		mask    string
		allowed []int
		want    bool
	}{
		{"", []int{0, 1}, false},
		{"0\n", []int{0, 1}, false},
		{"1\n", []int{0, 1}, true},
		{"3\n", []int{0, 1}, false},
		{"1\n", []int{0}, false},
		{"c\n", []int{0, 1}, false},
		{"02,00000000\n", []int{1, 33}, true},
		{"02,00000002\n", []int{1, 33}, false},
		{"02,00000000\n", []int{0, 1}, false},
	} {
		var allowed unix.CPUSet
		for _, cpu := range test.allowed {
			allowed.Set(cpu)
		}
		if got := separates(test.mask, &allowed); got != test.want {
			t.Errorf("mask %q with CPUs %v: got %v, want %v", test.mask, test.allowed, got, test.want)
		}
	}
}
