package kernel

import (
	"errors"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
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

// A read calls Alloc while it holds the locks of its system call.
func TestSocketsDoNotWaitForEachOther(t *testing.T) {
	sockets := New()
	defer sockets.Close()
	reader := execute(sockets, api.Request{Kind: api.KindSocket, Network: api.UDP4}).NewSock
	writer := execute(sockets, api.Request{Kind: api.KindSocket, Network: api.UDP4}).NewSock
	at := execute(sockets, api.Request{Kind: api.KindBind, Sock: reader, Addr: netip.MustParseAddrPort("127.0.0.1:0")}).Local
	write := api.Request{Kind: api.KindWrite, Sock: writer, Addr: at, Bufs: [][]byte{{1}}}

	reading, resume := make(chan struct{}), make(chan struct{})
	defer close(resume)
	alloc := func(_ *api.Op, n int) [][]byte {
		close(reading)
		<-resume
		return [][]byte{make([]byte, n)}
	}
	sockets.Submit(&api.Op{Request: api.Request{Kind: api.KindRead, Sock: reader, Alloc: alloc}, Done: func(*api.Op) {}})
	must(execute(sockets, write).Err)
	<-reading

	var written atomic.Bool
	go func() { written.Store(execute(sockets, write).N == 1) }()
	testenv.WaitUntil(t, "the other socket has written", written.Load)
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
