package api

import "iter"

// An OpList is a list of the ops that wait in a transport, in the order of their submission. It
// allocates nothing, and removes an op from the middle without a search. An op is in one list at a
// time, and must be in none when it is completed.
//
// The zero OpList is empty. It must not be copied, and the transport's lock has to guard it.
type OpList struct{ ops list[Op] }

// Len returns the number of ops.
func (l *OpList) Len() int { return l.ops.n }

// Front returns the first op, or nil if the list is empty.
func (l *OpList) Front() *Op {
	if l.ops.front == nil {
		return nil
	}
	return l.ops.front.value
}

// Push adds op at the end. It panics if op is in a list.
func (l *OpList) Push(op *Op) {
	if op.link.list != nil {
		panic("api: the op is already in a list")
	}
	op.link.value = op
	l.ops.push(&op.link)
}

// Pop takes out the first op and returns it, or nil if the list is empty.
func (l *OpList) Pop() *Op { return l.ops.pop() }

// Remove removes op and reports whether it was in this list. An op of another list stays there.
func (l *OpList) Remove(op *Op) bool {
	if op.link.list != &l.ops {
		return false
	}
	op.link.remove()
	return true
}

// All returns the ops from the first to the last. The loop may remove the op that it was given
// last.
func (l *OpList) All() iter.Seq[*Op] {
	return func(yield func(*Op) bool) {
		for n := l.ops.front; n != nil; {
			next := n.next
			if !yield(n.value) {
				return
			}
			n = next
		}
	}
}
