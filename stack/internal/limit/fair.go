package limit

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/stack/internal/ilist"
)

// A FairQueue holds entries that peers have caused, and finds the entry to give up when there are
// too many: the oldest entry of the peer that has the most. All methods take constant time, and
// allocate only while the queue grows beyond its earlier size. The zero value is empty. It is not
// safe for concurrent use.
type FairQueue[T any] struct {
	byPeer map[peerKey]*holder[T]
	// bySize[n-1] lists the peers that have n entries, in the order in which they reached that
	// number.
	bySize []*ilist.List[holder[T]]
	most   int // the number of entries of the largest peer
	len    int
	spare  []*holder[T] // empty holders, for reuse
}

// A holder has the entries of one peer, the oldest first.
type holder[T any] struct {
	peer    netip.Addr
	entries ilist.List[T]
	inSize  ilist.Node[holder[T]]
}

// A FairNode is the part of a T that links it into a FairQueue.
type FairNode[T any] struct {
	holder   *holder[T] // nil: in no queue
	inHolder ilist.Node[T]
}

// IsQueued reports whether the entry is in a queue.
func (p *FairNode[T]) IsQueued() bool { return p.holder != nil }

// Len returns the number of entries.
func (q *FairQueue[T]) Len() int { return q.len }

// Add appends v, whose node is p, as an entry of a peer. v must not be in a queue.
func (q *FairQueue[T]) Add(p *FairNode[T], v *T, peer netip.Addr) {
	h := q.byPeer[keyOf(peer)]
	if h == nil {
		h = q.newHolder(peer)
	} else {
		q.bySize[h.entries.Len()-1].Remove(&h.inSize)
	}
	p.holder = h
	h.entries.Add(&p.inHolder, v)
	q.len++

	size := h.entries.Len()
	if size > len(q.bySize) {
		q.bySize = append(q.bySize, new(ilist.List[holder[T]]))
	}
	q.bySize[size-1].Add(&h.inSize, h)
	q.most = max(q.most, size)
}

func (q *FairQueue[T]) newHolder(peer netip.Addr) *holder[T] {
	var h *holder[T]
	if last := len(q.spare) - 1; last >= 0 {
		h = q.spare[last]
		q.spare = q.spare[:last]
	} else {
		h = new(holder[T])
	}
	if q.byPeer == nil {
		q.byPeer = map[peerKey]*holder[T]{}
	}
	h.peer = peer
	q.byPeer[keyOf(peer)] = h
	return h
}

// Remove removes the entry whose node is p, if it is in the queue.
func (q *FairQueue[T]) Remove(p *FairNode[T]) {
	h := p.holder
	if h == nil {
		return
	}
	q.bySize[h.entries.Len()-1].Remove(&h.inSize)
	if q.bySize[q.most-1].Len() == 0 {
		q.most--
	}
	p.holder = nil
	h.entries.Remove(&p.inHolder)
	q.len--

	if size := h.entries.Len(); size > 0 {
		q.bySize[size-1].Add(&h.inSize, h)
		return
	}
	delete(q.byPeer, keyOf(h.peer))
	q.spare = append(q.spare, h)
}

// Victim returns the oldest entry of the peer that has the most, or nil if the queue is empty.
func (q *FairQueue[T]) Victim() *T {
	if q.most == 0 {
		return nil
	}
	return q.bySize[q.most-1].First().entries.First()
}

// Oldest returns the oldest entry of a peer, or nil if it has none.
func (q *FairQueue[T]) Oldest(peer netip.Addr) *T {
	if h := q.byPeer[keyOf(peer)]; h != nil {
		return h.entries.First()
	}
	return nil
}

// IsBelowShare reports whether a peer would have no more entries than the victim's peer, if it took
// the place of the [FairQueue.Victim].
func (q *FairQueue[T]) IsBelowShare(peer netip.Addr) bool {
	own := 0
	if h := q.byPeer[keyOf(peer)]; h != nil {
		own = h.entries.Len()
	}
	return own+1 < q.most
}
