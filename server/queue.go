package server

import "container/list"

// A queue holds connections in order, each at most once. The zero value is empty. Queues are empty
// unless the server is overloaded, so a Conn has no fields for them.
type queue struct {
	order  list.List // of *Conn
	places map[*Conn]*list.Element

	isNewestNext bool // see next
}

func (q *queue) len() int { return q.order.Len() }

func (q *queue) isEmpty() bool { return q.order.Len() == 0 }

func (q *queue) has(c *Conn) bool { return !q.isEmpty() && q.places[c] != nil }

// first returns nil if the queue is empty.
func (q *queue) first() *Conn {
	if q.isEmpty() {
		return nil
	}
	return q.order.Front().Value.(*Conn)
}

// next returns the first connection of a queue that is not empty. After an odd number of calls of
// alternate, it returns the last connection.
func (q *queue) next() *Conn {
	if q.isNewestNext {
		return q.order.Back().Value.(*Conn)
	}
	return q.first()
}

// alternate makes next use the other end of the queue.
func (q *queue) alternate() { q.isNewestNext = !q.isNewestNext }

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
