// Package adjacent keeps the objects of one core side by side in memory. It is for objects that each message uses. If those
// of two cores alternate, each processor prefetches the other's, and that costs up to a third of the time.
//
//	flows := adjacent.Allocator[flow]{On: cores > 1}
//	f := flows.New()
//
// Note: it relies on Go's allocator, which puts consecutive objects of one size into one span. A slice would be
// surer, but one open connection would keep all of it alive.
package adjacent

import "sync"

// Count is how many objects are allocated at a time.
const Count = 32

// Padding keeps the fields before it and the memory after it in different cache lines. It is two
// lines long, because CPUs fetch lines in pairs.
type Padding [128]byte

// An Allocator returns new objects. It is safe for concurrent use.
type Allocator[T any] struct {
	On bool // set before the first use; false: New is the built-in new

	mu    sync.Mutex
	spare []*T
}

// New returns a zero T.
func (a *Allocator[T]) New() *T {
	if !a.On {
		return new(T)
	}
	a.mu.Lock()
	defer a.mu.Unlock()
	if len(a.spare) == 0 {
		for range Count {
			a.spare = append(a.spare, new(T))
		}
	}
	last := len(a.spare) - 1
	p := a.spare[last]
	a.spare[last], a.spare = nil, a.spare[:last]
	return p
}
