package server

import "testing"

const testShare = 64 << 20

func newLoopWithoutHost() *loop {
	return newLoop(&service{maxRequestBytes: defaultMaxRequestBytes}, nil, testShare)
}

// newRequest returns a connection that has buffered size bytes of a request.
func newRequest(l *loop, size int, to account) *Conn {
	c := &Conn{connState: new(connState), loop: l}
	l.memory.append(&c.in, make([]byte, size), to)
	return c
}

// newFinisher returns a connection whose request fills a buffer of size bytes, and counts as long.
func newFinisher(l *loop, size int) *Conn {
	c := newRequest(l, size, longRequests)
	c.grant.isFinisher = true
	l.admission.finishers--
	return c
}

func TestRequestBecomesMediumAgainBelowHalf(t *testing.T) {
	const size = 8 << 10
	l := newLoopWithoutHost()
	c := newFinisher(l, size)
	l.admission.begunReads.add(c)
	l.memory.used[responses] = testShare/2 - 2*size
	if c.isMedium() {
		t.Error("the request is medium, although its growth reaches the half")
	}
	l.memory.used[responses]--
	if !c.growInput() || c.in.account != mediumRequests || c.grant.isFinisher || l.admission.hasWaiters() {
		t.Errorf("the request has account %d and %+v, and %d are waiting", c.in.account, c.grant, l.admission.countWaiters())
	}
}

func TestStalledFinisherKeepsItsPlaceBesidePromises(t *testing.T) {
	const size = 1 << 20
	l := newLoopWithoutHost()
	c := newFinisher(l, size)
	l.admission.promised = testShare/2 - size
	c.addPromise(size)
	c.revokeGrant()
	if c.grant != (grant{isFinisher: true}) {
		t.Errorf("the grant is %+v in a full pool", c.grant)
	}
	l.admission.promised--
	c.revokeGrant()
	if c.grant != (grant{}) {
		t.Errorf("the grant is %+v, although the buffer fits", c.grant)
	}
}

func TestLongRequestGetsTheSizeOfTheLastOne(t *testing.T) {
	const last = 250_000
	for name, test := range map[string]struct{ buffered, others, want int }{
		"a long request":          {mediumBytes, 0, bufferSize(last)},
		"a medium request":        {mediumBytes - 1, 0, bufferSize(mediumBytes)},
		"beside many other bytes": {mediumBytes, testShare/8 - last, bufferSize(mediumBytes)},
	} {
		l := newLoopWithoutHost()
		c := newFinisher(l, last)
		c.endRequest()
		l.memory.release(&c.in)
		l.memory.used[responses] = test.others
		l.memory.append(&c.in, make([]byte, test.buffered), lastReads)
		if !c.growInput() || cap(c.in.data) != test.want {
			t.Errorf("%s: the buffer has %d bytes, want %d", name, cap(c.in.data), test.want)
		}
	}
}

// If new uploads took the memory as it became free, a long upload that has begun would never finish.
func TestNewUploadWaitsBehindABegunOne(t *testing.T) {
	const size = 1 << 20
	l := newLoopWithoutHost()
	a := &l.admission
	begun, fresh := newRequest(l, size, longRequests), newRequest(l, mediumBytes, lastReads)
	a.finishers, a.usualSize = 0, 0
	a.pool = size + fresh.inputSize()
	if begun.growInput() || !fresh.mayGrowInput() {
		t.Fatal("the pool must have room for the new upload alone")
	}
	if fresh.growInput() || l.nextQueue() != nil {
		t.Fatal("the new upload passes the begun one")
	}
	a.pool = testShare / 2
	if l.nextQueue() != &a.begunReads {
		t.Error("the begun upload is not the first to continue")
	}
}

// The server has stopped reading, so the client gets a whole new interval when the server reads again.
func TestWaitForMemoryIsNoStall(t *testing.T) {
	l := newLoopWithoutHost()
	c := newRequest(l, mediumBytes, lastReads)
	for range stallSweeps {
		c.rx.progress.check(0)
	}
	l.memory.used[responses] = testShare
	if c.growInput() {
		t.Fatal("the request has grown without memory")
	}
	c.rx.progress.check(0)
	if c.rx.progress.isStalled() {
		t.Error("the client is stalled at the first sweep after its wait")
	}
}

// A connection that had closed itself to make room would go on to buffer its response.
func TestStalledConnectionIsNotItsOwnVictim(t *testing.T) {
	l := newLoopWithoutHost()
	c := newRequest(l, mediumBytes, longRequests)
	c.phase = closing // This loop has no host that could close the connection.
	l.conns = append(l.conns, c)
	for !c.isStalled() {
		c.tx.progress.check(0)
	}
	if c.makeRoom(l.memory.free() + 1) {
		t.Error("the connection has made room with its own memory")
	}
}

// A request that stayed in its queue would hold up all later ones.
func TestRequestThatGrowsWaitsNoLonger(t *testing.T) {
	l := newLoopWithoutHost()
	c := newFinisher(l, 1<<20)
	l.memory.used[responses] = testShare
	if c.growInput() || !l.admission.isWaiting(c) {
		t.Fatal("the request must wait while no memory is free")
	}
	l.memory.used[responses] = 0
	if !c.growInput() || l.admission.isWaiting(c) {
		t.Error("the request still waits")
	}
}

// Begun work may exceed the limit, which must not close a client whose response has its memory already.
func TestWriteThatNeedsNoMemoryPassesAboveTheLimit(t *testing.T) {
	c := newTestLoop(t).addTestConn()
	c.addOutput([]byte("a"))
	c.loop.memory.used[responses] += c.loop.memory.limit
	if !c.addOutput([]byte("b")) {
		t.Errorf("the write has failed: %v", c.failure())
	}
}

// With more bytes, a handshake that waits for its turn would need the memory of a medium request.
func TestWaitingHandshakeReadsOnlyAShortRequest(t *testing.T) {
	for size, want := range map[int]bool{shortBytes - 1: true, shortBytes: false} {
		l := newTestLoop(t)
		l.handshakes.free = 0
		c := l.addTestConn()
		c.phase = handshaking
		c.handle(popped(string(make([]byte, size))))
		if c.rx.isPopping != want {
			t.Errorf("after %d bytes, the connection pops: %v", size, c.rx.isPopping)
		}
	}
}
