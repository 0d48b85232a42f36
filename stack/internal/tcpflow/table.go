package tcpflow

import (
	"cmp"
	"iter"
	"math/rand/v2"
	"slices"

	"github.com/ringtail-net/ringtail/stack/internal/bridge"
)

// A table finds flows by their keys. It is a hash table whose chains run through the flows, because
// a map with such a key takes more instructions and cache lines for each segment. The zero value is
// empty.
type table struct {
	buckets []*Flow // the length is a power of two, and at least twice n
	n       int     // the number of flows
	old     []*Flow // the buckets from before the table grew; nil once all have been moved
	moved   int     // the number of old buckets that have been moved

	// secret keys the hash. It is random even in a simulation, because nothing depends on the order
	// of the buckets.
	secret [4]uint64
}

// find returns the flow with a key, or nil.
func (t *table) find(k *bridge.FlowKey) *Flow {
	if t.n == 0 {
		return nil
	}
	f := *t.bucket(k)
	for f != nil && !f.key.Equal(k) {
		f = f.inBucket
	}
	return f
}

func (t *table) bucket(k *bridge.FlowKey) **Flow {
	hash := k.Hash(&t.secret)
	if t.old != nil {
		if i := int(hash & uint64(len(t.old)-1)); i >= t.moved {
			return &t.old[i]
		}
	}
	return &t.buckets[hash&uint64(len(t.buckets)-1)]
}

// add adds a flow whose key is not in the table.
func (t *table) add(f *Flow) {
	switch {
	case t.buckets == nil:
		t.buckets = make([]*Flow, 4)
		t.secret = [4]uint64{rand.Uint64(), rand.Uint64(), rand.Uint64(), rand.Uint64()}
	case 2*t.n >= len(t.buckets):
		t.old = t.buckets
		t.moved = 0
		t.buckets = make([]*Flow, 2*len(t.old))
	}
	t.moveSome()
	t.link(f)
	t.n++
}

func (t *table) link(f *Flow) {
	first := t.bucket(&f.key)
	f.inBucket = *first
	*first = f
}

// moveSome moves the flows of four old buckets, because moving all flows at once would stall the
// traffic of a large host. Two buckets for each new flow would just suffice to move the last bucket
// before the table grows again.
func (t *table) moveSome() {
	for i := 0; i < 4 && t.old != nil; i++ {
		f := t.old[t.moved]
		t.old[t.moved] = nil
		t.moved++
		if t.moved == len(t.old) {
			t.old = nil
		}
		for f != nil {
			next := f.inBucket
			t.link(f)
			f = next
		}
	}
}

// remove removes a flow that is in the table.
func (t *table) remove(f *Flow) {
	link := t.bucket(&f.key)
	for *link != f {
		link = &(*link).inBucket
	}
	*link = f.inBucket
	f.inBucket = nil
	t.n--
}

// all yields the flows in no particular order. The table must not change meanwhile.
func (t *table) all() iter.Seq[*Flow] {
	return func(yield func(*Flow) bool) {
		for _, buckets := range [][]*Flow{t.old, t.buckets} {
			for _, f := range buckets {
				for ; f != nil; f = f.inBucket {
					if !yield(f) {
						return
					}
				}
			}
		}
	}
}

// inOrder returns the flows, the oldest first.
func (t *table) inOrder() []*Flow {
	all := slices.AppendSeq(make([]*Flow, 0, t.n), t.all())
	slices.SortFunc(all, func(a, b *Flow) int { return cmp.Compare(a.number, b.number) })
	return all
}
