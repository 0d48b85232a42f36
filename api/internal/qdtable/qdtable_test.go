package qdtable

import "testing"

// A descriptor stays positive, and comes again only after two million others.
func TestDescriptorsRepeatLate(t *testing.T) {
	var tab Table[int32, int]
	s := new(int)
	first := tab.Add(s)
	for n, qd := 0, first; n < 2_200_000; n++ {
		if qd <= 0 || qd == first && n > 0 && n < 2_000_000 {
			t.Fatalf("descriptor %d, after %d others", qd, n)
		}
		if tab.Find(qd) != s || tab.Remove(qd) != s || tab.Remove(qd) != nil {
			t.Fatalf("%d was not found, or was removed twice", qd)
		}
		qd = tab.Add(s)
	}
}

func TestAllDescriptorsInUse(t *testing.T) {
	var tab Table[int32, int]
	s := new(int)
	for tab.Add(s) != 0 {
	}
	if tab.Len() != indexMask || tab.Find(0) != nil || tab.Find(-1) != nil || tab.Find(indexMask+2) != nil {
		t.Errorf("%d descriptors, or a wrong one is found", tab.Len())
	}
	if tab.Remove(7); tab.Add(s) != indexMask+1+7 || tab.Add(s) != 0 {
		t.Error("the only free row is not used once")
	}
}
