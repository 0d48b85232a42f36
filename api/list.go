package api

// A list is an intrusive doubly linked list: each element contains its own node. Adding and
// removing an element allocate nothing, and take constant time.
type list[T any] struct {
	front, back *node[T]
	n           int
}

// A node links an element into a list.
type node[T any] struct {
	next, prev *node[T]
	list       *list[T] // the list that contains the node, or nil
	value      *T       // the element that contains the node
}

// push appends n, which must not be in a list.
func (l *list[T]) push(n *node[T]) {
	n.list = l
	n.prev = l.back
	n.next = nil
	if l.back != nil {
		l.back.next = n
	} else {
		l.front = n
	}
	l.back = n
	l.n++
}

// pop removes and returns the first element, or nil.
func (l *list[T]) pop() *T {
	n := l.front
	if n == nil {
		return nil
	}
	n.remove()
	return n.value
}

// remove unlinks n from its list. It does nothing if n is in no list.
func (n *node[T]) remove() {
	l := n.list
	if l == nil {
		return
	}
	if n.prev != nil {
		n.prev.next = n.next
	} else {
		l.front = n.next
	}
	if n.next != nil {
		n.next.prev = n.prev
	} else {
		l.back = n.prev
	}
	n.list = nil
	n.prev = nil
	n.next = nil
	l.n--
}
