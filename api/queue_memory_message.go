package api

// A message is a memory queue's copy of the data of one push.
type message struct {
	memory *block // nil if n is 0; no SGA owns it yet
	n      int
}

func newMessage(bufs [][]byte) message {
	m := message{n: SGA{Segs: bufs}.Len()}
	if m.n > 0 {
		m.memory = newBlock(m.n)
		scatter(m.memory.segs, bufs)
	}
	return m
}

// deliver completes a read with the message. A pop of the queue API takes over the message's
// memory. Any other read receives a copy, as it would from every other transport.
func (m message) deliver(op *Op) {
	op.N = m.n
	if op.Max > 0 && op.N > op.Max {
		op.N = op.Max
		op.Truncated = true
	}
	c, pop := op.User.(*call)
	switch {
	case m.memory == nil:
	case op.Bufs == nil && pop:
		c.queueOp.sga.set(c.lib.blocks.count(m.memory), c.lib)
	default:
		if op.Bufs == nil && op.Alloc != nil {
			op.Bufs = op.Alloc(op, op.N)
		}
		op.N = scatter(op.Bufs, m.memory.segs)
		op.Truncated = op.N < m.n
		m.drop()
	}
	op.finish(nil)
}

// drop frees a message that is not delivered.
func (m message) drop() {
	if m.memory != nil {
		m.memory.recycle()
	}
}

// scatter copies as much as fits from one list of buffers to another, and returns the number of
// bytes.
func scatter(to, from [][]byte) (n int) {
	var room []byte
	for _, p := range from {
		for len(p) > 0 {
			for len(room) == 0 {
				if len(to) == 0 {
					return n
				}
				room = to[0]
				to = to[1:]
			}
			k := copy(room, p)
			n += k
			room = room[k:]
			p = p[k:]
		}
	}
	return n
}

// A ring is a circular buffer of messages. It grows as needed, and never shrinks.
type ring struct {
	slots []message // the length is zero or a power of two
	first int
	n     int
}

func (r *ring) push(m message) {
	if r.n == len(r.slots) {
		bigger := make([]message, max(2*r.n, 8))
		k := copy(bigger, r.slots[r.first:])
		copy(bigger[k:], r.slots[:r.first])
		r.slots = bigger
		r.first = 0
	}
	r.slots[(r.first+r.n)&(len(r.slots)-1)] = m
	r.n++
}

// pop returns the oldest message. The ring must not be empty.
func (r *ring) pop() message {
	m := r.slots[r.first]
	r.slots[r.first] = message{}
	r.first = (r.first + 1) & (len(r.slots) - 1)
	r.n--
	return m
}

// finish completes the op with err, which may be nil.
func (o *Op) finish(err error) {
	o.Err = err
	o.Complete()
}
