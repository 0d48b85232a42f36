package directory

import (
	"math/bits"
	"sync/atomic"
)

// A set is a multiset of hashes that has a fixed size. An operation touches one cache line, and
// takes no lock. A set never misses a member. It mistakes another hash for a member only if their
// fingerprints are equal, or if their bucket has overflowed. It is safe for concurrent use.
type set []bucket

// A bucket holds the fingerprints of the hashes that select it. With two members for each bucket,
// one bucket in a thousand overflows.
type bucket struct {
	slots    [7]atomic.Uint32 // 0 if free
	overflow atomic.Int32     // how many members have found no free slot
}

// newSet returns a set of at least so many buckets.
func newSet(buckets int) set { return make(set, 1<<bits.Len(uint(buckets-1))) }

func (s set) find(hash uint64) (b *bucket, fingerprint uint32) {
	return &s[(hash>>32)&uint64(len(s)-1)], uint32(hash) | 1
}

func (s set) add(hash uint64) {
	b, fingerprint := s.find(hash)
	if !b.replace(0, fingerprint) {
		b.overflow.Add(1)
	}
}

// addFirst adds a hash, unless its bucket has an equal fingerprint. It searches after it has added,
// so of two concurrent calls for one hash, at least one sees the other and returns false.
func (s set) addFirst(hash uint64) bool {
	b, fingerprint := s.find(hash)
	others := -1 // the search also finds this hash
	if !b.replace(0, fingerprint) {
		b.overflow.Add(1)
		others = 0
	}
	for i := range b.slots {
		if b.slots[i].Load() == fingerprint {
			others++
		}
	}
	if others > 0 {
		s.remove(hash)
	}
	return others <= 0
}

// remove removes a hash that was added. Of two equal members it removes the first in the bucket,
// so that a concurrent search still finds the other.
func (s set) remove(hash uint64) {
	b, fingerprint := s.find(hash)
	if !b.replace(fingerprint, 0) {
		b.overflow.Add(-1)
	}
}

// replace changes the first slot that holds old, and returns false if there is none.
func (b *bucket) replace(old, new uint32) bool {
	for i := range b.slots {
		if b.slots[i].Load() == old && b.slots[i].CompareAndSwap(old, new) {
			return true
		}
	}
	return false
}

func (s set) has(hash uint64) bool {
	b, fingerprint := s.find(hash)
	for i := range b.slots {
		if b.slots[i].Load() == fingerprint {
			return true
		}
	}
	return b.overflow.Load() > 0
}
