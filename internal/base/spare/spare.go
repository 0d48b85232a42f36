// Package spare keeps unused objects for reuse. It is for owners that hold a lock anyway, and so
// need not pay for a sync.Pool.
//
//	var spares spare.List[flow]
//	spares.Put(old)
//	f := spares.Take() // old
package spare

// Max is the longest that a List grows. It is enough for the connections of several bursts. After a
// larger peak, the garbage collector frees the remaining objects.
const Max = 256

// A List holds unused objects. The zero value is empty. It is not safe for concurrent use.
type List[T any] []*T

// Put adds v as it is, unless the list is full.
func (l *List[T]) Put(v *T) {
	if len(*l) < Max {
		*l = append(*l, v)
	}
}

// Take removes and returns the newest object, which is probably still in the CPU's cache. It
// returns nil if the list is empty.
func (l *List[T]) Take() (v *T) {
	if last := len(*l) - 1; last >= 0 {
		v, (*l)[last] = (*l)[last], nil
		*l = (*l)[:last]
	}
	return v
}
