package kernel

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// execute executes a request that does not have to wait.
func execute(t api.Transport, r api.Request) api.Result {
	op := &api.Op{Request: r, Done: func(*api.Op) {}}
	t.Submit(op)
	return op.Result
}

func TestSocketsDoNotWaitForEachOther(t *testing.T) {
	sockets := New()
	defer sockets.Close()
	reader := execute(sockets, api.Request{Kind: api.KindSocket, Network: api.UDP4}).NewSock.(*socket)
	writer := execute(sockets, api.Request{Kind: api.KindSocket, Network: api.UDP4}).NewSock
	at := execute(sockets, api.Request{Kind: api.KindBind, Sock: reader, Addr: netip.MustParseAddrPort("127.0.0.1:0")}).Local
	write := api.Request{Kind: api.KindWrite, Sock: writer, Addr: at, Bufs: [][]byte{{1}}}

	reader.lock() // as during a system call
	defer reader.unlock()
	var written atomic.Bool
	go func() { written.Store(execute(sockets, write).N == 1) }()
	testenv.WaitUntil(t, "the other socket has written", written.Load)
}

// Any goroutine may complete an op that has ended, and its owner may then reuse the op. So Cancel
// must complete such an op itself, before it searches the locked socket for the ticket's op.
func TestCancelFirstCompletesAnOpThatHasEnded(t *testing.T) {
	sockets := New().(*transport)
	defer sockets.Close()
	s := execute(sockets, api.Request{Kind: api.KindSocket, Network: api.UDP4}).NewSock.(*socket)
	completions := 0
	op := &api.Op{Request: api.Request{Kind: api.KindName, Sock: s}}
	op.Done = func(*api.Op) {
		completions++
		if s.mu.TryLock() {
			s.mu.Unlock()
			t.Error("Cancel has searched the socket while another goroutine could reuse the op")
		}
	}
	ticket := op.Ticket()
	sockets.execute(op) // as in a batch whose later ops are still being executed
	sockets.Cancel(ticket, os.ErrDeadlineExceeded)
	if completions != 1 || op.Err != nil {
		t.Errorf("the op was completed %d times, with the error %v", completions, op.Err)
	}
}

// Close aborts one end of a connection before the other. The other end must not report that as EOF.
func TestCloseWithBothEnds(t *testing.T) {
	r := newRig(t)
	ln := must1(r.lib.Socket(api.TCP))
	must(r.lib.Bind(ln, netip.MustParseAddrPort("127.0.0.1:0")))
	const conns = 100
	must(r.lib.Listen(ln, conns))
	for range conns {
		must(r.wait(r.lib.Connect(must1(r.lib.Socket(api.TCP)), must1(r.lib.LocalAddr(ln)))).Err)
	}
	var pops []api.Token
	for range conns {
		pops = append(pops, must1(r.lib.Pop(r.wait(r.lib.Accept(ln)).New)))
	}
	must(r.lib.Exit())
	for _, pop := range pops {
		if c := r.wait(pop, nil); !errors.Is(c.Err, syscall.ECANCELED) {
			t.Fatalf("a pop has ended with %+v", c)
		}
	}
}

// Close meets goroutines that open, read, cancel and close.
func TestCloseDuringOps(t *testing.T) {
	must(must1(net.Listen("tcp", "127.0.0.1:0")).Close()) // Go's poller keeps its descriptors
	before := countDescriptors()
	for round := range 100 {
		sockets := New()
		var pending, started atomic.Int64
		underWay := make(chan struct{})
		var users sync.WaitGroup
		for range 4 {
			users.Go(func() {
				for range 50 {
					if started.Add(1) == int64(round+1) {
						close(underWay)
					}
					s := execute(sockets, api.Request{Kind: api.KindSocket, Network: api.UDP4}).NewSock
					read := api.NewOp()
					read.Request = api.Request{Kind: api.KindRead, Sock: s, Bufs: [][]byte{{0}}}
					read.Done = func(op *api.Op) {
						if !errors.Is(op.Err, net.ErrClosed) && !errors.Is(op.Err, os.ErrDeadlineExceeded) {
							t.Errorf("a read has ended with %v", op.Err)
						}
						op.Free()
						pending.Add(-1)
					}
					ticket := read.Ticket()
					pending.Add(1)
					sockets.Submit(read)
					users.Go(func() { sockets.Cancel(ticket, os.ErrDeadlineExceeded) })
					if round%2 == 0 {
						execute(sockets, api.Request{Kind: api.KindClose, Sock: s})
					}
				}
			})
		}
		<-underWay
		must(sockets.Close())
		users.Wait()
		if left := countDescriptors() - before; pending.Load() != 0 || left > 0 {
			t.Fatalf("%d reads and %d descriptors are left", pending.Load(), left)
		}
	}
}
