// Package roster has lists of connections that can be walked a few members at a time, while members come and go. A core
// uses them for all work that reaches many connections, so that no turn visits all of them. A member contains its own
// links, so adding it allocates nothing.
//
//	type conn struct{ inAll roster.Place[conn] }
//
//	var all roster.List[conn]
//	all.Add(&c.inAll, c)
//	all.Walk().InTurns(clock, shrink, nil)
package roster

import (
	"iter"

	"github.com/ringtail-net/ringtail/stack/internal/timers"
)

// StepSize is how many connections one walk visits in a turn. A host may have hundreds of thousands, and it moves no
// packets while it holds the turn for other work.
const StepSize = 128

// A List is a set of connections in the order in which they were added, so repeated runs send the same packets. Adding and
// removing take constant time, and may happen while walks are under way. The zero value is empty. It must not be copied.
// It is not safe for concurrent use.
type List[T any] struct {
	root   Place[T] // of a ring
	n      int
	visits int // by all walks so far
}

// A Place is the part of a T that links it into one list.
type Place[T any] struct {
	prev, next *Place[T] // nil: in no list
	of         *T        // nil for the root, and for the marks of a walk
}

// IsListed reports whether the member is in the list.
func (p *Place[T]) IsListed() bool { return p.next != nil }

func (p *Place[T]) linkAfter(prev *Place[T]) {
	p.prev, p.next = prev, prev.next
	p.prev.next, p.next.prev = p, p
}

func (p *Place[T]) unlink() {
	p.prev.next, p.next.prev = p.next, p.prev
	p.prev, p.next = nil, nil
}

// Len returns the number of members.
func (r *List[T]) Len() int { return r.n }

// Visits returns how many members all walks have visited so far. Tests bound the work of a turn with it.
func (r *List[T]) Visits() int { return r.visits }

// First returns the oldest member, or nil if the list is empty.
func (r *List[T]) First() *T {
	if r.n == 0 {
		return nil
	}
	p := r.root.next
	for p.of == nil { // the mark of a walk
		p = p.next
	}
	return p.of
}

func (r *List[T]) last() *Place[T] {
	if !r.root.IsListed() {
		r.root.prev, r.root.next = &r.root, &r.root
	}
	return r.root.prev
}

// Add appends v, whose place is p, unless it is listed already.
func (r *List[T]) Add(p *Place[T], v *T) {
	if !p.IsListed() {
		p.of = v
		p.linkAfter(r.last())
		r.n++
	}
}

// Remove removes the member whose place is p, if it is listed.
func (r *List[T]) Remove(p *Place[T]) {
	if p.IsListed() {
		p.unlink()
		r.n--
	}
}

// A Walk visits the members that a list had when the walk began, except those that are removed before it reaches them.
// It has two marks in the list until it has reached its end.
type Walk[T any] struct {
	r       *List[T]
	at, end Place[T]
}

// Walk starts a walk.
func (r *List[T]) Walk() *Walk[T] {
	w := new(Walk[T])
	w.Begin(r)
	return w
}

// Begin starts a walk that is new or has ended.
func (w *Walk[T]) Begin(r *List[T]) {
	w.r = r
	w.end.linkAfter(r.last())
	w.at.linkAfter(&r.root)
}

// Next returns the next member, or nil at the end.
func (w *Walk[T]) Next() *T {
	if !w.at.IsListed() {
		return nil
	}
	for p := w.at.next; p != &w.end; p = p.next {
		if p.of != nil {
			w.at.unlink()
			w.at.linkAfter(p)
			w.r.visits++
			return p.of
		}
	}
	w.Stop()
	return nil
}

// Stop ends a walk early.
func (w *Walk[T]) Stop() {
	if w.at.IsListed() {
		w.at.unlink()
		w.end.unlink()
	}
}

// Step visits up to StepSize members, and reports whether the walk has ended.
func (w *Walk[T]) Step(visit func(*T)) (ended bool) {
	for range StepSize {
		v := w.Next()
		if v == nil {
			return true
		}
		visit(v)
	}
	return false
}

// Steps starts a walk, and returns a function that takes its next [Walk.Step].
func (r *List[T]) Steps(visit func(*T)) (step func() (ended bool)) {
	w := r.Walk()
	return func() bool { return w.Step(visit) }
}

// InTurns takes one step now and one in each later turn. After the last step it calls done, unless that is nil.
func (w *Walk[T]) InTurns(c *timers.Clock, visit func(*T), done func()) {
	if !w.Step(visit) {
		c.AfterFunc(0, func() { w.InTurns(c, visit, done) })
	} else if done != nil {
		done()
	}
}

// All walks the whole list at once. It is for a host that ends, whose traffic no longer matters.
func (r *List[T]) All() iter.Seq[*T] {
	return func(yield func(*T) bool) {
		w := r.Walk()
		defer w.Stop()
		for v := w.Next(); v != nil && yield(v); v = w.Next() {
		}
	}
}
