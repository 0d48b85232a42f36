package adjacent

import "testing"

func TestObjectsAreNewAndZero(t *testing.T) {
	for _, on := range []bool{false, true} {
		a, seen := Allocator[int]{On: on}, map[*int]bool{}
		for i := range 3*Count + 1 {
			p := a.New()
			if seen[p] || *p != 0 {
				t.Fatalf("On=%v: object %d is used", on, i)
			}
			seen[p], *p = true, 1
		}
		if on != (len(a.spare) == Count-1) {
			t.Errorf("On=%v: %d objects are spare", on, len(a.spare))
		}
	}
}
