package stack

import "iter"

// turnConns is how many connections one walk visits in a turn. A host may have hundreds of thousands, and it moves no
// packets while it holds the turn for other work.
const turnConns = 128

// A roster is a set of connections in the order in which they were added, so repeated runs send the same packets. Adding and
// removing take constant time, and may happen while walks are under way. The zero value is empty. It must not be copied, and is
// used under the lock of the turn only.
type roster[T any] struct {
	root   place[T] // of a ring
	n      int
	visits int // by all walks so far
}

// A place is the part of a T that links it into one roster.
type place[T any] struct {
	prev, next *place[T] // nil: in no roster
	of         *T        // nil for the root, and for the marks of a walk
}

func (p *place[T]) isListed() bool { return p.next != nil }

func (p *place[T]) linkAfter(prev *place[T]) {
	p.prev, p.next = prev, prev.next
	p.prev.next, p.next.prev = p, p
}

func (p *place[T]) unlink() {
	p.prev.next, p.next.prev = p.next, p.prev
	p.prev, p.next = nil, nil
}

func (r *roster[T]) last() *place[T] {
	if !r.root.isListed() {
		r.root.prev, r.root.next = &r.root, &r.root
	}
	return r.root.prev
}

// add appends v, whose place is p, unless it is listed already.
func (r *roster[T]) add(p *place[T], v *T) {
	if !p.isListed() {
		p.of = v
		p.linkAfter(r.last())
		r.n++
	}
}

// remove removes the member whose place is p, if it is listed.
func (r *roster[T]) remove(p *place[T]) {
	if p.isListed() {
		p.unlink()
		r.n--
	}
}

// A walk visits the members that a roster had when the walk began, except those that are removed before it reaches them.
// It has two marks in the roster until it has reached its end.
type walk[T any] struct {
	r       *roster[T]
	at, end place[T]
}

func (r *roster[T]) walk() *walk[T] {
	w := new(walk[T])
	w.begin(r)
	return w
}

// begin starts a walk that is new or has ended.
func (w *walk[T]) begin(r *roster[T]) {
	w.r = r
	w.end.linkAfter(r.last())
	w.at.linkAfter(&r.root)
}

// next returns the next member, or nil at the end.
func (w *walk[T]) next() *T {
	if !w.at.isListed() {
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
	w.stop()
	return nil
}

func (w *walk[T]) stop() {
	if w.at.isListed() {
		w.at.unlink()
		w.end.unlink()
	}
}

// step visits up to turnConns members, and reports whether the walk has ended.
func (w *walk[T]) step(visit func(*T)) (ended bool) {
	for range turnConns {
		v := w.next()
		if v == nil {
			return true
		}
		visit(v)
	}
	return false
}

// inTurns takes one step now and one in each later turn. After the last step it calls done, unless that is nil.
func (w *walk[T]) inTurns(c *clock, visit func(*T), done func()) {
	if !w.step(visit) {
		c.afterFunc(0, func() { w.inTurns(c, visit, done) })
	} else if done != nil {
		done()
	}
}

// all walks the whole roster at once. It is for a host that ends, whose traffic no longer matters.
func (r *roster[T]) all() iter.Seq[*T] {
	return func(yield func(*T) bool) {
		w := r.walk()
		defer w.stop()
		for v := w.next(); v != nil && yield(v); v = w.next() {
		}
	}
}
