package bridge

import (
	"hash/maphash"
	"testing"
)

// A peer cannot fill one bucket of a table by changing a part of its address that the hashes ignore.
func TestHashesCoverBothAddresses(t *testing.T) {
	seed, secret := maphash.MakeSeed(), &[4]uint64{0x9e3779b97f4a7c15, 0xbf58476d1ce4e5b9, 0x94d049bb133111eb, 3}
	for _, size := range []int{8, 32} {
		var key, other FlowKey
		key.set(make([]byte, size), 1)
		for i := range size {
			ips := make([]byte, size)
			ips[i] = 1
			other.set(ips, 1)
			if key.Hash(secret) == other.Hash(secret) || key.MapHash(seed) == other.MapHash(seed) {
				t.Errorf("%v has the hash of %v", other.ID(), key.ID())
			}
		}
	}
}
