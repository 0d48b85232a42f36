package sim

// An event happens at a certain time: a frame arrives, a timer of a host is due, a deadline passes,
// or a planned action begins. Events of the same time are ordered by class, then by host, then by
// the order in which they were added.
type event struct {
	when  int64 // nanoseconds since the world began
	class class
	host  int // the number of a host, or 0
	seq   uint64
	run   func()
	index int // in the heap; -1: not in it

	// Set for the arrival of a frame, instead of run.
	frame frame
	to    frameReceiver
}

func (e *event) fire() {
	if e.to != nil {
		e.to.receive(e.frame)
		return
	}
	e.run()
}

type class uint8

const (
	classFrame    class = iota // a frame arrives
	classClock                 // a timer of a host
	classDeadline              // of the net API
	classAction                // World.At
)

func (e *event) before(o *event) bool {
	switch {
	case e.when != o.when:
		return e.when < o.when
	case e.class != o.class:
		return e.class < o.class
	case e.host != o.host:
		return e.host < o.host
	}
	return e.seq < o.seq
}

// events are two heaps, each with its first event in front.
type events struct {
	switchHeap eventHeap // arrivals at switches
	heap       eventHeap // all others
	count      uint64
	free       []*event // for reuse
}

// add schedules run. The event can be removed and moved until it has run.
func (q *events) add(when int64, c class, host int, run func()) *event {
	q.count++
	e := &event{when: when, class: c, host: host, seq: q.count, run: run}
	q.heap.push(e)
	return e
}

func (q *events) addArrival(when int64, f frame, to frameReceiver) {
	q.count++
	var e *event
	if n := len(q.free); n > 0 {
		e, q.free = q.free[n-1], q.free[:n-1]
	} else {
		e = new(event)
	}
	*e = event{when: when, class: classFrame, seq: q.count, frame: f, to: to}
	if _, hops := to.(*switchPort); hops {
		q.switchHeap.push(e)
	} else {
		q.heap.push(e)
	}
}

// recycle frees the event of an arrival for reuse.
func (q *events) recycle(e *event) {
	e.frame, e.to = frame{}, nil
	q.free = append(q.free, e)
}

// move changes the time of an event, and adds the event if it is not in the heap.
func (q *events) move(e *event, when int64) {
	q.count++
	e.when, e.seq = when, q.count
	if e.index < 0 {
		q.heap.push(e)
		return
	}
	q.heap.fix(e.index)
}

func (q *events) remove(e *event) bool {
	if e.index < 0 {
		return false
	}
	q.heap.remove(e.index)
	return true
}

// next returns the time of the first event, if there is one. Arrivals at switches count as later by
// switchDelay. No program can notice a frame before it has left the switch, so the world need not
// wake for it.
func (q *events) next(switchDelay int64) (when int64, ok bool) {
	when = forever
	if len(q.heap) > 0 {
		when = q.heap[0].when
	}
	if len(q.switchHeap) > 0 {
		when = min(when, q.switchHeap[0].when+switchDelay)
	}
	return when, len(q.heap)+len(q.switchHeap) > 0
}

// take removes and returns the first event, if it is due.
func (q *events) take(now int64) *event {
	h := &q.heap
	if len(*h) == 0 || len(q.switchHeap) > 0 && q.switchHeap[0].before((*h)[0]) {
		h = &q.switchHeap
	}
	if len(*h) == 0 || (*h)[0].when > now {
		return nil
	}
	return h.remove(0)
}

// An eventHeap is a binary heap: no event is before its parent, and each has its index. It is the
// busiest list of this package, and package container/heap would call every comparison through an
// interface.
type eventHeap []*event

func (h *eventHeap) push(e *event) {
	*h = append(*h, e)
	h.up(e, len(*h)-1)
}

func (h *eventHeap) remove(at int) *event {
	old := *h
	e, last := old[at], old[len(old)-1]
	old[len(old)-1] = nil
	*h = old[:len(old)-1]
	if last != e {
		(*h)[at] = last
		h.fix(at)
	}
	e.index = -1
	return e
}

// fix restores the order after the time of an event has changed.
func (h eventHeap) fix(at int) {
	if e := h[at]; !h.down(e, at) {
		h.up(e, at)
	}
}

// up puts an event at an index, or nearer to the front.
func (h eventHeap) up(e *event, at int) {
	for at > 0 {
		parent := (at - 1) / 2
		if !e.before(h[parent]) {
			break
		}
		h.set(at, h[parent])
		at = parent
	}
	h.set(at, e)
}

// down puts an event at an index, or further from the front, and reports whether it is further.
func (h eventHeap) down(e *event, at int) bool {
	begin := at
	for child := 2*at + 1; child < len(h); child = 2*at + 1 {
		if child+1 < len(h) && h[child+1].before(h[child]) {
			child++
		}
		if !h[child].before(e) {
			break
		}
		h.set(at, h[child])
		at = child
	}
	h.set(at, e)
	return at > begin
}

func (h eventHeap) set(at int, e *event) {
	h[at] = e
	e.index = at
}

// addEvent schedules run. Only the event loop calls it.
func (l *eventLoop) addEvent(when int64, c class, host int, run func()) timer {
	l.mu.Lock()
	defer l.mu.Unlock()
	return timer{l, l.events.add(when, c, host, run)}
}

// postEvent is addEvent for goroutines of the program. It wakes the event loop.
func (l *eventLoop) postEvent(when int64, c class, host int, run func()) timer {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.wake()
	return timer{l, l.events.add(when, c, host, run)}
}

// A timer is a scheduled event. It implements api.Timer.
type timer struct {
	loop  *eventLoop
	event *event
}

func (t timer) Stop() bool {
	t.loop.mu.Lock()
	defer t.loop.mu.Unlock()
	return t.loop.events.remove(t.event)
}

// scheduleArrival schedules the arrival of a frame. Only the event loop calls it.
func (l *eventLoop) scheduleArrival(when int64, f frame, to frameReceiver) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.events.addArrival(when, f, to)
}

// fireEvents fires the events that are due, up to the first that is neither a frame nor a host's
// timer, and then drives the hosts that are concerned. It reports whether there was any.
func (l *eventLoop) fireEvents() bool {
	var last *event
	for last == nil || last.class <= classClock {
		e := l.takeEvent(last, l.now)
		if e == nil {
			break
		}
		last = e
		l.eventsFired++
		e.fire()
	}
	l.driveScheduled()
	return last != nil
}

// forward forwards the frames that have reached switches while the event loop slept, each at its time.
// The event loop does not wake for them, because waking costs more than forwarding. The program cannot
// notice the difference before the first of them arrives behind its switch.
func (l *eventLoop) forward() {
	now := l.now
	for e := l.takeEvent(nil, now-1); e != nil; e = l.takeEvent(e, now-1) {
		l.now = e.when
		l.eventsFired++
		e.fire()
	}
	l.now = now
}

// takeEvent removes the next event that is due and returns it. It recycles the last one.
func (l *eventLoop) takeEvent(last *event, now int64) *event {
	l.mu.Lock()
	defer l.mu.Unlock()
	if last != nil && last.to != nil {
		l.events.recycle(last)
	}
	return l.events.take(now)
}
