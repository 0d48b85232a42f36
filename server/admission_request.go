package server

// This file gives memory to the long requests. admission.go has the rules.

// maxRecord is how much plaintext crypto/tls may add to a pop from an earlier pop.
const maxRecord = 16 << 10

// admitPop returns how many bytes the connection may pop. If it returns 0, the connection waits,
// and advances when its turn has come.
func (c *Conn) admitPop() int {
	size := shortBytes
	if c.isBulk && !c.loop.isShortOfMemory() {
		size = bulkBytes - shortBytes
	}
	if c.in.len() < shortBytes {
		return size
	}
	if c.inputGrowth() > 0 && !c.growInput() {
		return 0
	}
	room := cap(c.in.data) - c.in.len()
	if c.tls != nil {
		room -= maxRecord
	}
	return min(size, room)
}

// inputSize returns the capacity that a long request needs before its next pop.
func (c *Conn) inputSize() int {
	n := c.in.len() + 1
	if c.tls != nil {
		n += maxRecord + shortBytes
	}
	return max(bufferSize(n), cap(c.in.data))
}

// inputGrowth returns how much inputSize would add to the long requests.
func (c *Conn) inputGrowth() int {
	if c.in.account == longRequests {
		return c.inputSize() - cap(c.in.data)
	}
	return c.inputSize()
}

// roomForRequests returns what is left of the half for long requests.
func (l *loop) roomForRequests() int { return l.memory.limit/2 - l.memory.used[longRequests] }

// plannedSize returns the capacity to which a long request grows within the half, or 0 if the half
// has no room for that.
func (c *Conn) plannedSize() int {
	l := c.loop
	usual := min(l.admission.usualSize, l.memory.limit/8)
	size := max(c.inputSize(), bufferSize(usual+1))
	if c.inputGrowth()+size-c.inputSize() > l.roomForRequests() {
		return 0
	}
	return size
}

// mayGrowInput reports whether there is memory for the connection's long request.
func (c *Conn) mayGrowInput() bool {
	a := &c.loop.admission
	return c.loop.memory.hasReserve(a.reserve) && (c.isFinisher || a.finishers > 0 || c.plannedSize() > 0)
}

// growInput makes room for the next pop of a long request, or lets the connection wait.
func (c *Conn) growInput() bool {
	l := c.loop
	a := &l.admission
	own := &a.newReads
	if c.in.account == longRequests {
		own = &a.begunReads
	}
	isNext := c.isFinisher || a.resumed == c || a.begunReads.isEmpty() && own.isEmpty()
	if !isNext || !c.mayGrowInput() {
		c.receiving = progress{}
		if c.isFinisher {
			own.addFirst(c)
		}
		own.add(c)
		return false
	}
	own.remove(c)
	size := c.plannedSize()
	if size == 0 && !c.isFinisher {
		c.isFinisher = true
		a.finishers--
	}
	if !c.fits(c.inputGrowth()) {
		return false
	}
	l.memory.resize(&c.in, max(size, c.inputSize()), longRequests)
	return true
}

// recordRequest updates usualSize before the buffered request is consumed or dropped.
func (c *Conn) recordRequest() {
	if a := &c.loop.admission; c.in.account == longRequests {
		a.usualSize += (c.in.len() - a.usualSize) / 4
	}
}

// settleInput gives back the memory of the consumed requests. Nothing may refer to their bytes.
func (c *Conn) settleInput() {
	m := &c.loop.memory
	m.shrink(&c.in)
	if c.in.len() <= bulkBytes {
		m.recharge(&c.in, lastReads)
		c.endFinishing()
	}
}

func (c *Conn) endFinishing() {
	if c.isFinisher {
		c.isFinisher = false
		c.loop.admission.finishers++
	}
}
