package limit

import (
	"math/rand/v2"
	"net/netip"
	"slices"
	"testing"
)

type fairEntry struct {
	peer  netip.Addr
	place FairNode[fairEntry]
}

// The model is a slice of all entries, the oldest first.
func TestFairQueueMatchesModel(t *testing.T) {
	rng := rand.New(rand.NewPCG(1, 2))
	var q FairQueue[fairEntry]
	var model []*fairEntry
	for step := range 5000 {
		peer := netip.AddrFrom4([4]byte{10, 0, 0, byte(rng.IntN(5))})
		if len(model) <= rng.IntN(1+step%40) {
			e := &fairEntry{peer: peer}
			q.Add(&e.place, e, peer)
			model = append(model, e)
		} else {
			i := rng.IntN(len(model))
			q.Remove(&model[i].place)
			q.Remove(&model[i].place) // does nothing
			model = slices.Delete(model, i, i+1)
		}

		counts, most := map[netip.Addr]int{}, 0
		for _, e := range model {
			counts[e.peer]++
			most = max(most, counts[e.peer])
		}
		victim := q.Victim()
		if q.Len() != len(model) || (victim == nil) != (most == 0) || q.IsBelowShare(peer) != (counts[peer]+1 < most) {
			t.Fatalf("step %d: the queue has %d entries, and the model has %v", step, q.Len(), counts)
		}
		if victim == nil {
			continue
		}
		oldest := slices.IndexFunc(model, func(e *fairEntry) bool { return e.peer == victim.peer })
		if counts[victim.peer] != most || model[oldest] != victim {
			t.Fatalf("step %d: the victim of %v is not the oldest entry of the largest peer in %v", step, victim.peer, counts)
		}
	}
}

func TestFairQueueReusesMemory(t *testing.T) {
	var q FairQueue[fairEntry]
	e := &fairEntry{peer: netip.MustParseAddr("10.0.0.1")}
	allocs := testing.AllocsPerRun(100, func() {
		e.peer = e.peer.Next()
		q.Add(&e.place, e, e.peer)
		q.Remove(&e.place)
	})
	if allocs != 0 {
		t.Errorf("an entry costs %v allocations", allocs)
	}
}
