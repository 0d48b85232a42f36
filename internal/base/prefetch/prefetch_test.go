package prefetch

import "testing"

func TestAnyAddressIsHarmless(t *testing.T) {
	data := [300]byte{7: 1}
	All(&data)
	All((*int)(nil))
	Address(1).Load(4096) // an ordinary load would crash
	Of(&data).Load(0)
	if data != [300]byte{7: 1} {
		t.Error("a prefetch has changed the memory")
	}
}
