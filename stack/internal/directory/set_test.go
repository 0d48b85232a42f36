package directory

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
)

// The buckets of the small sets overflow, and several goroutines change them.
func TestSetMissesNoMemberAndEndsEmpty(t *testing.T) {
	for _, buckets := range []int{1, 64, 4096} {
		s := newSet(buckets)
		var cores sync.WaitGroup
		for seed := range uint64(4) {
			cores.Go(func() {
				r := rand.New(rand.NewPCG(seed, 0))
				var members []uint64
				for range 3000 {
					switch i := r.IntN(100); {
					case i >= len(members):
						members = append(members, r.Uint64())
						s.add(members[len(members)-1])
					case i%3 == 0: // as a flow does that enters TIME-WAIT
						s.add(members[i])
						s.remove(members[i])
					default:
						s.remove(members[i])
						members = slices.Delete(members, i, i+1)
					}
					if slices.ContainsFunc(members, func(h uint64) bool { return !s.has(h) }) {
						t.Errorf("a set of %d buckets has missed a member", buckets)
						return
					}
				}
				for _, h := range members {
					s.remove(h)
				}
			})
		}
		cores.Wait()
		for i := range s {
			if s[i] != (bucket{}) {
				t.Fatalf("bucket %d of %d is not empty", i, buckets)
			}
		}
	}
}

func TestOnlyOneCoreAddsAHashFirst(t *testing.T) {
	const hashes, cores = 4096, 4
	hash := func(i int) uint64 { return uint64(i)<<32 | uint64(i)<<1 } // a bucket for each
	s := newSet(hashes)
	var winners [hashes]atomic.Int32
	var all sync.WaitGroup
	for range cores {
		all.Go(func() {
			for i := range hashes {
				if s.addFirst(hash(i)) {
					winners[i].Add(1)
				}
			}
		})
	}
	all.Wait()
	for i := range hashes {
		if s.addFirst(hash(i)) { // all cores may have lost
			winners[i].Add(1)
		}
		s.remove(hash(i))
		if n := winners[i].Load(); n != 1 || s.has(hash(i)) {
			t.Fatalf("hash %d was added first %d times, and is still a member: %v", i, n, s.has(hash(i)))
		}
	}
}

func TestAddFirstToAFullBucket(t *testing.T) {
	s := newSet(1)
	for i := range uint64(len(s[0].slots)) {
		s.add(2 * i)
	}
	if s.addFirst(0) || !s.addFirst(100) {
		t.Error("addFirst must refuse a member, and add any other hash")
	}
}

// A proxy may have tens of thousands of datagram sockets.
func TestManyEntriesCauseFewMistakes(t *testing.T) {
	const entries = 30_000
	d := New(Config{})
	group := func(i int) netip.Addr { return netip.AddrFrom4([4]byte{239, byte(i >> 16), byte(i >> 8), byte(i)}) }
	first := d.AddGroup(group(0))
	for i := range entries {
		d.AddGroup(group(i))
	}
	d.Remove(first) // the group has a second member
	mistakes := 0
	for i := range entries {
		if !d.hasGroup(group(i)) {
			t.Fatalf("entry %d is missing", i)
		}
		if d.hasGroup(group(entries + i)) {
			mistakes++
		}
	}
	if mistakes > entries/1000 {
		t.Errorf("the directory has %d of %d groups that were never added", mistakes, entries)
	}
}
