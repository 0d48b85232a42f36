package tcpflow

import (
	"bytes"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/contract/direct"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// newRead returns a read of up to n bytes.
func newRead(n int) *opReader {
	return &opReader{Request: api.Request{Bufs: [][]byte{make([]byte, n)}}, Done: func(*api.Op) {}}
}

// A loopRead is a direct.LoopReader for up to room bytes.
type loopRead struct {
	direct.LoopReader
	room int
}

func (r *loopRead) Extend(n int) []byte {
	n = min(n, r.room)
	r.room -= n
	return make([]byte, n)
}

// send writes n bytes, and lets a millisecond pass after they have arrived.
func (r *rig) send(client *socket, n int) {
	client.write(make([]byte, n))
	r.pass(time.Millisecond)
}

// saturate stops the server from completing reads, and leaves a read of that connection in its queue.
func (r *rig) saturate(client, server *socket) *opReader {
	r.server.readQuota = 0
	read := newRead(10)
	server.BeginRead(read)
	r.send(client, 10)
	return read
}

// dialLater opens a connection that the server does not accept, and lets a millisecond pass.
func (r *rig) dialLater() *socket {
	client := r.dial(r.client.set.NewEndpoint())
	r.pass(time.Millisecond)
	return client
}

func TestNewConnectionWaitsBeforeItsAccept(t *testing.T) {
	r := newRig(t, plenty)
	earlyClient, early := r.connect()
	lateClient, late := r.connect()
	r.dialLater() // before the server is saturated
	earlyRead := r.saturate(earlyClient, early)
	r.send(r.dialLater(), 100)
	r.dialLater()
	lateRead := r.saturate(lateClient, late)
	r.accept()

	r.server.set.CompleteReads(1)
	if earlyRead.N == 0 || r.listener.HasUnaccepted() || r.listener.Accept() != nil {
		t.Fatal("a new connection has overtaken an older read")
	}
	r.server.set.CompleteReads(1)
	first := r.accept()
	if r.listener.HasUnaccepted() || lateRead.N > 0 {
		t.Error("a new connection does not count towards the quota")
	}
	if first.Unread() != 100 || first.QueueRead(newRead(100)) {
		t.Error("the first request waits a second time")
	}

	r.server.set.CompleteReads(2)
	r.accept()
	r.dialLater()
	if lateRead.N == 0 || !r.listener.HasUnaccepted() {
		t.Error("a new connection waits although no read does")
	}
}

func TestClosingListenerResetsHeldConnections(t *testing.T) {
	r := newRig(t, plenty)
	r.saturate(r.connect())
	held := r.dialLater()
	r.listener.stopListening()
	r.run()
	if held.conn.State() != tcpconn.Failed || r.server.set.Unaccepted().Len() > 0 {
		t.Errorf("the client's state is %v", held.State())
	}

	// The entry of that connection is still in the queue, and must not release another connection.
	r.listener.Listen(r.port.(*tcp.Endpoint), 8, new(socket))
	r.dialLater()
	if n, more := r.server.set.CompleteReads(2); n != 2 || more {
		t.Errorf("CompleteReads has returned %d and %v for one read and one connection", n, more)
	}
	r.accept()
}

func TestBytesWaitOnce(t *testing.T) {
	for name, test := range map[string]struct {
		// prepare leaves bytes in the server's buffer. It calls saturate once.
		prepare func(r *rig, client, server *socket, saturate func())
		waits   bool
	}{
		"a reply that has arrived while its reader waited for another connection": {
			prepare: func(r *rig, client, _ *socket, saturate func()) {
				saturate()
				r.send(client, 10)
			},
		},
		"the rest of a message": {
			prepare: func(r *rig, client, server *socket, saturate func()) {
				r.server.readQuota = 0
				server.BeginRead(newRead(5))
				r.send(client, 10)
				saturate()
				r.server.set.CompleteReads(1)
			},
		},
		"the rest of an eager read": {
			prepare: func(r *rig, client, server *socket, saturate func()) {
				saturate()
				server.BeginLoopRead(&loopRead{room: 5})
				r.send(client, 10)
			},
		},
		"the request after a read": {
			prepare: func(r *rig, client, server *socket, saturate func()) {
				saturate()
				r.send(client, 10)
				server.read()
				r.send(client, 10)
			},
			waits: true,
		},
		"the request after an eager read": {
			prepare: func(r *rig, client, server *socket, saturate func()) {
				saturate()
				server.BeginLoopRead(&loopRead{room: 10})
				r.send(client, 10)
				r.send(client, 10)
			},
			waits: true,
		},
	} {
		t.Run(name, func(t *testing.T) {
			r := newRig(t, plenty)
			otherClient, other := r.connect()
			client, server := r.connect()
			r.pass(time.Millisecond)
			test.prepare(r, client, server, func() { r.saturate(otherClient, other) })
			if server.Unread() == 0 {
				t.Fatal("no bytes are buffered")
			}
			if waits := server.QueueRead(newRead(10)); waits != test.waits {
				t.Errorf("QueueRead has returned %v", waits)
			}
		})
	}
}

func TestQueueDelay(t *testing.T) {
	r := newRig(t, plenty)
	client, server := r.connect()
	check := func(state string, want time.Duration) {
		t.Helper()
		if got := r.server.set.QueueDelay(); got != want {
			t.Errorf("%s, the delay is %v, want %v", state, got, want)
		}
	}
	check("at first", 0)
	r.saturate(client, server)
	r.dialLater()
	check("with a read and a connection", 2*time.Millisecond)
	server.EndReader()
	check("after the read has ended", time.Millisecond)
	r.listener.stopListening()
	check("after the listener has closed", 0)
}

// An endOfStream is a read that can report EOF without an op.
type endOfStream struct{ *opReader }

func (endOfStream) ReachedEOF() bool { return true }

// A read that has received bytes keeps them until it completes, whatever follows those bytes.
func TestFilledReadKeepsItsBytes(t *testing.T) {
	r := newRig(t, plenty)
	client, server := r.connect()
	r.saturate(r.connect())
	r.send(client, 1)
	server.read() // so the next bytes are younger than the queue
	read := newRead(10)
	server.BeginRead(endOfStream{read})
	r.send(client, 15)
	if server.QueueRead(newRead(10)) {
		t.Error("a second read has replaced the first")
	}
	server.read()
	client.Release()
	r.run()
	if server.ReportEOF() {
		t.Error("EOF has replaced the bytes")
	}
	r.server.set.CompleteReads(2)
	if read.N != 10 {
		t.Errorf("the read has %d bytes, want 10", read.N)
	}
}

func TestEveryKindOfReadGetsTheBytes(t *testing.T) {
	for name, prepare := range map[string]func(*api.Op){
		"two buffers":        func(op *api.Op) { op.Bufs = [][]byte{make([]byte, 3), make([]byte, 4)} },
		"empty first buffer": func(op *api.Op) { op.Bufs = [][]byte{{}, make([]byte, 7)} },
		"no buffer": func(op *api.Op) {
			op.Alloc = func(_ *api.Op, n int) [][]byte { return [][]byte{make([]byte, n)} }
		},
	} {
		for _, waits := range []bool{true, false} {
			r := newRig(t, plenty)
			client, server := r.connect()
			op, isDone := new(api.Op), false
			op.Done = func(*api.Op) { isDone = true }
			prepare(op)
			if waits {
				server.waiting = op
			}
			client.write([]byte("request"))
			r.run()
			if !isDone {
				server.ReadOp(op)
			}
			if got := bytes.Join(op.Bufs, nil); string(got[:op.N]) != "request" {
				t.Errorf("%s, waits=%t: the read has %q", name, waits, got[:op.N])
			}
		}
	}
}

// A polledDevice has receive queues that implement hal.Looker.
type polledDevice struct{ hal.Device }

func (d polledDevice) Queue(i int) (hal.RxQueue, hal.TxQueue, error) {
	rx, tx, err := d.Device.Queue(i)
	return struct {
		hal.RxQueue
		hal.Looker
	}{RxQueue: rx}, tx, err
}

// A lone frame completes a read at once, but must not overwrite the bytes of an earlier turn.
func TestLoneFrameAddsToAFilledRead(t *testing.T) {
	near, far := newWire(t, 256)
	r := newRigOn(t, near, polledDevice{far}, plenty)
	client, server := r.connect()
	r.server.readQuota = 0
	read := newRead(10)
	server.BeginRead(read)
	client.write([]byte("first"))
	r.run()
	client.write([]byte("next"))
	r.turn(r.client, tcpconn.AckLater)
	r.server.br.Receive(64, true)
	r.server.set.CompleteReads(1)
	if got := read.Bufs[0][:read.N]; string(got) != "firstnext" {
		t.Errorf("the read has %q", got)
	}
}

// A relay takes the bytes while it has room, and records the size of a read that completes.
type relay struct {
	direct.Reader
	room, forwarded, filled int
}

func (*relay) Alloc(int) []byte { return make([]byte, 100) }
func (r *relay) Filled(n int)   { r.filled = n }

func (r *relay) Forward(n int) bool {
	if r.forwarded+n > r.room {
		return false
	}
	r.forwarded += n
	return true
}

func TestRelayForwardsWithinTheTurn(t *testing.T) {
	for name, test := range map[string]struct {
		relays            bool
		sizes             []int
		forwarded, filled int
	}{
		"the read keeps waiting":    {true, []int{10, 20, 30}, 60, 0},
		"until the relay declines":  {true, []int{100, 100, 70}, 200, 70},
		"or more bytes follow":      {true, []int{10, 101}, 10, 100},
		"other devices don't relay": {false, []int{10}, 0, 10},
	} {
		r := newRig(t, plenty)
		r.server.set.relays = test.relays
		client, server := r.connect()
		read := &relay{Reader: newRead(1), room: 250}
		server.BeginRead(read)
		for _, n := range test.sizes {
			r.send(client, n)
		}
		if read.forwarded != test.forwarded || read.filled != test.filled {
			t.Errorf("%s: %d bytes were forwarded, and the read has %d", name, read.forwarded, read.filled)
		}
	}
}
