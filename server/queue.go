package server

import "container/list"

// A queue holds connections in order, each at most once. The zero value is empty. Queues are empty
// unless the server is overloaded, so a Conn has no fields for them.
type queue struct {
	order  list.List // of *Conn
	places map[*Conn]*list.Element
}

func (q *queue) isEmpty() bool { return q.order.Len() == 0 }

func (q *queue) has(c *Conn) bool { return !q.isEmpty() && q.places[c] != nil }

// first returns nil if the queue is empty.
func (q *queue) first() *Conn {
	if q.isEmpty() {
		return nil
	}
	return q.order.Front().Value.(*Conn)
}

// add appends c, unless c has a place already.
func (q *queue) add(c *Conn) {
	if q.places == nil {
		q.places = map[*Conn]*list.Element{}
	}
	if !q.has(c) {
		q.places[c] = q.order.PushBack(c)
	}
}

// addFirst is like add, but puts c at the front.
func (q *queue) addFirst(c *Conn) {
	if !q.has(c) {
		q.add(c)
		q.order.MoveToFront(q.places[c])
	}
}

func (q *queue) remove(c *Conn) {
	if q.has(c) {
		q.order.Remove(q.places[c])
		delete(q.places, c)
	}
}
