// Package ilist implements intrusive doubly linked lists whose members can be visited a few at a
// time, while members are added and removed. A core uses these lists for all work that reaches many
// connections, so that no single turn visits every connection. A member contains its own links, so
// adding a member allocates nothing.
//
//	type conn struct{ inAll ilist.Node[conn] }
//
//	var all ilist.List[conn]
//	all.Add(&c.inAll, c)
//	all.Walk().InTurns(clock, lowerMTU, nil)
package ilist

import (
	"iter"

	"github.com/ringtail-net/ringtail/stack/internal/timers"
)

// StepSize is the number of members that a cursor visits in one turn. A host may have hundreds of
// thousands of connections, and it moves no packets while a turn does other work.
const StepSize = 128

// A List holds its members in the order in which they were added, so that repeated runs send the
// same packets. Adding and removing a member take constant time, and are allowed while cursors are
// in the list. The zero value is an empty list. A List must not be copied, and is not safe for
// concurrent use.
type List[T any] struct {
	root   Node[T] // the sentinel of the circular list
	n      int     // the number of members
	visits int     // the number of members that all cursors have visited so far
}

// A Node is the field of a T that links the T into one list.
type Node[T any] struct {
	prev, next *Node[T] // nil if the node is in no list
	member     *T       // nil for the sentinel and for the nodes of a cursor
}

// IsListed reports whether the node is in a list.
func (n *Node[T]) IsListed() bool { return n.next != nil }

func (n *Node[T]) linkAfter(prev *Node[T]) {
	n.prev, n.next = prev, prev.next
	n.prev.next, n.next.prev = n, n
}

func (n *Node[T]) unlink() {
	n.prev.next, n.next.prev = n.next, n.prev
	n.prev, n.next = nil, nil
}

// Len returns the number of members.
func (l *List[T]) Len() int { return l.n }

// Visits returns the number of members that all cursors have visited so far. Tests use it to bound
// the work of a turn.
func (l *List[T]) Visits() int { return l.visits }

// First returns the oldest member, or nil if the list is empty.
func (l *List[T]) First() *T {
	if l.n == 0 {
		return nil
	}
	n := l.root.next
	for n.member == nil { // Skip the nodes of cursors.
		n = n.next
	}
	return n.member
}

// last returns the last node of the list, which is the sentinel if there is no other node. It
// initializes the zero List.
func (l *List[T]) last() *Node[T] {
	if !l.root.IsListed() {
		l.root.prev, l.root.next = &l.root, &l.root
	}
	return l.root.prev
}

// Add appends the member v, whose node is n. It does nothing if n is already listed.
func (l *List[T]) Add(n *Node[T], v *T) {
	if !n.IsListed() {
		n.member = v
		n.linkAfter(l.last())
		l.n++
	}
}

// Remove removes the member whose node is n. It does nothing if n is not listed.
func (l *List[T]) Remove(n *Node[T]) {
	if n.IsListed() {
		n.unlink()
		l.n--
	}
}

// A Cursor visits the members that a list had when the cursor started, except for members that are
// removed before the cursor reaches them. The cursor keeps two nodes in the list until it has
// reached its end or is stopped.
type Cursor[T any] struct {
	list *List[T]
	at   Node[T] // follows the member that was visited last
	end  Node[T] // follows the last member to visit
}

// Walk returns a new cursor at the start of the list.
func (l *List[T]) Walk() *Cursor[T] {
	c := new(Cursor[T])
	c.Begin(l)
	return c
}

// Begin places c at the start of l. The cursor must be new, or must have ended.
func (c *Cursor[T]) Begin(l *List[T]) {
	c.list = l
	c.end.linkAfter(l.last())
	c.at.linkAfter(&l.root)
}

// Next returns the next member, or nil if the cursor has ended.
func (c *Cursor[T]) Next() *T {
	if !c.at.IsListed() {
		return nil
	}
	for n := c.at.next; n != &c.end; n = n.next {
		if n.member != nil {
			c.at.unlink()
			c.at.linkAfter(n)
			c.list.visits++
			return n.member
		}
	}
	c.Stop()
	return nil
}

// Stop ends the cursor early, and removes its nodes from the list.
func (c *Cursor[T]) Stop() {
	if c.at.IsListed() {
		c.at.unlink()
		c.end.unlink()
	}
}

// Step visits up to StepSize members, and reports whether the cursor has ended.
func (c *Cursor[T]) Step(visit func(*T)) (ended bool) {
	for range StepSize {
		v := c.Next()
		if v == nil {
			return true
		}
		visit(v)
	}
	return false
}

// Steps starts a cursor, and returns a function that takes the cursor's next [Cursor.Step].
func (l *List[T]) Steps(visit func(*T)) (step func() (ended bool)) {
	c := l.Walk()
	return func() bool { return c.Step(visit) }
}

// InTurns takes one step now and one step in each later turn. After the last step it calls done,
// unless done is nil.
func (c *Cursor[T]) InTurns(clock *timers.Clock, visit func(*T), done func()) {
	ended := c.Step(visit)
	if !ended {
		clock.AfterFunc(0, func() { c.InTurns(clock, visit, done) })
	} else if done != nil {
		done()
	}
}

// All returns an iterator that visits the whole list at once. It is meant for a host that is
// closing, whose traffic no longer matters.
func (l *List[T]) All() iter.Seq[*T] {
	return func(yield func(*T) bool) {
		c := l.Walk()
		defer c.Stop()
		for v := c.Next(); v != nil; v = c.Next() {
			if !yield(v) {
				return
			}
		}
	}
}
