package timers

// A queue orders timers by their deadline, and then by the order in which they were armed. It is a
// heap of linked lists. All timers of a list have the same deadline, and only the first timer of
// each list is in the heap. Timers with rounded deadlines are therefore armed and stopped in
// constant time, however many there are. The zero value is an empty queue.
type queue struct {
	heap timerHeap
	// tails caches the last timer of some lists, indexed by a hash of the deadline. A timer that
	// finds no list for its deadline here starts a new list.
	tails [1 << tailBits]*Timer
}

const tailBits = 5

func (q *queue) tailFor(when int64) **Timer {
	return &q.tails[uint64(when)*0x9e3779b97f4a7c15>>(64-tailBits)] // Fibonacci hashing
}

// first returns the timer that fires next, or nil.
func (q *queue) first() *Timer {
	if len(q.heap) == 0 {
		return nil
	}
	return q.heap[0].timer
}

// deadline returns the deadline of the first timer, or Never.
func (q *queue) deadline() int64 {
	if len(q.heap) == 0 {
		return Never
	}
	return q.heap[0].when
}

// set adds a timer to the queue, or moves it.
func (q *queue) set(t *Timer, when int64, seq uint64) {
	q.remove(t)
	t.when, t.seq, t.isArmed = when, seq, true
	tail := q.tailFor(when)
	if last := *tail; last != nil && last.when == when && last.seq < seq {
		t.prev, last.next = last, t
	} else {
		q.heap = append(q.heap, heapEntry{})
		q.heap.place(heapEntry{when, t}, len(q.heap)-1)
	}
	*tail = t
}

// remove removes a timer, if it is in the queue.
func (q *queue) remove(t *Timer) {
	if !t.isArmed {
		return
	}
	prev, next := t.prev, t.next
	t.prev, t.next, t.isArmed = nil, nil, false
	if next != nil {
		next.prev = prev
	} else if tail := q.tailFor(t.when); *tail == t {
		*tail = prev
	}
	switch {
	case prev != nil:
		prev.next = next
	case next != nil:
		q.heap.place(heapEntry{t.when, next}, int(t.index)) // another list may have the same deadline
	default:
		n := len(q.heap) - 1
		last := q.heap[n]
		q.heap[n] = heapEntry{}
		q.heap = q.heap[:n]
		if last.timer != t {
			q.heap.place(last, int(t.index))
		}
	}
}

// clear removes all timers.
func (q *queue) clear() {
	for len(q.heap) > 0 {
		q.remove(q.heap[len(q.heap)-1].timer)
	}
	q.heap = nil
}

// A timerHeap is a binary heap. Package container/heap would take three times the instructions.
type timerHeap []heapEntry

// A heapEntry has a copy of its timer's deadline, which saves a cache miss for each comparison.
type heapEntry struct {
	when  int64
	timer *Timer
}

func (e heapEntry) isBefore(o heapEntry) bool {
	return e.when < o.when || (e.when == o.when && e.timer.seq < o.timer.seq)
}

// place replaces the entry at position i by e, and restores the order.
func (h timerHeap) place(e heapEntry, i int) {
	for ; i > 0 && e.isBefore(h[(i-1)/2]); i = (i - 1) / 2 {
		h.put(h[(i-1)/2], i)
	}
	for child := 2*i + 1; child < len(h); i, child = child, 2*child+1 {
		if child+1 < len(h) && h[child+1].isBefore(h[child]) {
			child++
		}
		if e.isBefore(h[child]) {
			break
		}
		h.put(h[child], i)
	}
	h.put(e, i)
}

func (h timerHeap) put(e heapEntry, i int) { h[i], e.timer.index = e, int32(i) }
