// Package recent keeps the last items of a sequence of any length, for the reports of package sim.
//
//	var lines recent.List[string]
//	lines.Add(text, 100)
//	show(lines.Last(100))
//
// Note: a list has up to twice as many items as Add was asked to keep. Last and Cut return exactly
// those.
package recent

import "slices"

// A List has the last items of a sequence. The zero List is empty. It is for one goroutine.
type List[T any] struct {
	Items []T
	All   int // how many were added
}

// Add adds an item, and keeps at least the last n.
func (l *List[T]) Add(item T, n int) {
	if len(l.Items) >= 2*n {
		l.Items = slices.Delete(l.Items, 0, n)
	}
	l.Items = append(l.Items, item)
	l.All++
}

// Last returns the last n items, or all if there are fewer. They are valid until the next Add.
func (l List[T]) Last(n int) []T { return l.Items[max(0, len(l.Items)-n):] }

// Cut returns the list with only the items of Last.
func (l List[T]) Cut(n int) List[T] { return List[T]{l.Last(n), l.All} }

// Dropped returns how many items were added and are gone.
func (l List[T]) Dropped() int { return l.All - len(l.Items) }
