package kernel

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// rig is a LibOS on the sockets of Linux, and a listener of package net.
type rig struct {
	*testing.T
	lib *api.LibOS
	ln  net.Listener
}

func newRig(t *testing.T) *rig {
	r := &rig{t, api.New(New(), api.Config{Strict: true}), must1(net.Listen("tcp", "127.0.0.1:0"))}
	t.Cleanup(func() {
		r.ln.Close()
		must(r.lib.Exit())
	})
	return r
}

// wait returns the completion of a token, or fails the test after a while.
func (r *rig) wait(id api.Token, err error) api.Completion {
	r.Helper()
	must(err)
	ctx, cancel := context.WithTimeout(r.Context(), testenv.Patience)
	defer cancel()
	c, err := r.lib.Wait(ctx, id)
	if err != nil {
		r.Fatal(err)
	}
	return c
}

// pair returns a connection, and its far end in package net.
func (r *rig) pair() (api.QD, *net.TCPConn) {
	r.Helper()
	qd := must1(r.lib.Socket(api.TCP))
	if c := r.wait(r.lib.Connect(qd, r.ln.Addr().(*net.TCPAddr).AddrPort())); c.Err != nil {
		r.Fatal(c.Err)
	}
	far := must1(r.ln.Accept()).(*net.TCPConn)
	r.Cleanup(func() { far.Close() })
	return qd, far
}

// bulkSize is more than the buffers of both ends hold.
const bulkSize = 32 << 20

// stuck returns a connection with a push that waits, because the far end does not read.
func (r *rig) stuck() (qd api.QD, push api.Token, far *net.TCPConn) {
	qd, far = r.pair()
	return qd, must1(r.lib.Push(qd, api.SGAOf(make([]byte, bulkSize)))), far
}

// readAll reads until the end of the stream, and returns the number of bytes and the error.
func readAll(far net.Conn) (int, error) {
	n, err := io.Copy(io.Discard, far)
	return int(n), err
}

func countDescriptors() int { return len(must1(os.ReadDir("/proc/self/fd"))) }

// TestCloseLeavesNothing closes a transport while ops of every kind wait.
func TestCloseLeavesNothing(t *testing.T) {
	newRig(t).pair() // so that Go's own poller has its descriptors
	before := countDescriptors()
	t.Run("all", func(t *testing.T) {
		r := newRig(t)
		var tokens []api.Token
		begin := func(id api.Token, err error) { tokens = append(tokens, must1(id, err)) }

		ln := must1(r.lib.Socket(api.TCP))
		must(r.lib.Listen(ln, 0))
		begin(r.lib.Accept(ln))
		begin(r.lib.Pop(must1(r.lib.Socket(api.UDP))))
		reader, _ := r.pair()
		begin(r.lib.Pop(reader))
		_, push, _ := r.stuck()
		begin(push, nil)

		torn, push, _ := r.stuck()
		must(r.lib.Close(torn))
		begin(push, nil)

		lingering, push, _ := r.stuck()
		must(r.lib.SetOption(lingering, api.Linger(time.Hour)))
		begin(push, nil)
		begin(r.lib.AsyncClose(lingering))

		must(r.lib.Exit())
		for _, id := range tokens {
			if c := r.wait(id, nil); c.Err != nil && !errors.Is(c.Err, syscall.ECANCELED) {
				t.Errorf("%v: %v", c.Op, c.Err)
			}
		}
	})
	if after := countDescriptors(); after > before { // fewer: the collector closed an earlier test's
		t.Errorf("%d descriptors, %d before", after, before)
	}
}

// An idle connection with a pop that waits costs a descriptor, and no goroutine.
func TestConnectionsCostNoGoroutine(t *testing.T) {
	r := newRig(t)
	qd, _ := r.pair()
	must1(r.lib.Pop(qd))
	before := runtime.NumGoroutine()
	const n = 100
	for range n {
		qd, _ := r.pair()
		must1(r.lib.Pop(qd))
	}
	// The runtime and earlier tests start and end a few.
	if after := runtime.NumGoroutine(); after >= before+n/2 {
		t.Errorf("%d goroutines with %d connections, %d with one", after, n+1, before)
	}
}

// A close waits at most for the time of Linger. If it cuts off a write, the connection is reset.
func TestLingerTooShort(t *testing.T) {
	r := newRig(t)
	qd, push, far := r.stuck()
	const linger = 50 * time.Millisecond // Linux itself counts seconds
	must(r.lib.SetOption(qd, api.Linger(linger)))
	begin := time.Now()
	must(r.lib.Close(qd))
	if d := time.Since(begin); d < linger {
		t.Errorf("the close took %v", d)
	}
	c := r.wait(push, nil)
	if !errors.Is(c.Err, syscall.ECANCELED) || c.N == 0 || c.N >= bulkSize {
		t.Errorf("the push: %d bytes, %v", c.N, c.Err)
	}
	if n, err := readAll(far); n != c.N || !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the far end found %d bytes of %d, and %v", n, c.N, err)
	}
}

// A close with Linger completes when the peer's host has acknowledged all bytes, also if the
// peer neither reads nor closes.
func TestLingerEndsWithAcknowledgement(t *testing.T) {
	r := newRig(t)
	qd, far := r.pair()
	must(r.lib.SetOption(qd, api.Linger(time.Hour)))
	r.wait(r.lib.Push(qd, api.SGAOf(make([]byte, 1000))))
	if c := r.wait(r.lib.AsyncClose(qd)); c.Err != nil {
		t.Error(c.Err)
	}
	if n, err := readAll(far); n != 1000 || err != nil {
		t.Errorf("the far end found %d bytes, and %v", n, err)
	}
}

// A cancel ends the wait of a close.
func TestCancelLinger(t *testing.T) {
	r := newRig(t)
	qd, push, _ := r.stuck()
	must(r.lib.SetOption(qd, api.Linger(time.Hour)))
	id := must1(r.lib.AsyncClose(qd))
	must(r.lib.Cancel(id))
	if c := r.wait(id, nil); !errors.Is(c.Err, syscall.ECANCELED) {
		t.Errorf("the close: %v", c.Err)
	}
	if c := r.wait(push, nil); !errors.Is(c.Err, syscall.ECANCELED) {
		t.Errorf("the push: %v", c.Err)
	}
}

// A socket with unread bytes is closed at once, as on Linux: the connection is reset, so
// there is no acknowledgement to wait for.
func TestLingerWithUnreadBytes(t *testing.T) {
	r := newRig(t)
	qd, push, far := r.stuck()
	must1(far.Write([]byte("x")))
	must(r.lib.SetOption(qd, api.Linger(time.Hour)))
	if c := r.wait(r.lib.AsyncClose(qd)); c.Err != nil {
		t.Error(c.Err)
	}
	r.wait(push, nil)
	if _, err := readAll(far); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the far end found %v", err)
	}
}

// A peer that does not read cannot keep a closed connection open for ever.
func TestResetOfStuckPeer(t *testing.T) {
	sockets := New().(*transport)
	r := &rig{t, api.New(sockets, api.Config{Strict: true}), must1(net.Listen("tcp", "127.0.0.1:0"))}
	defer r.ln.Close()
	defer r.lib.Exit()
	qd, _, _ := r.stuck()
	must(r.lib.Close(qd))
	testenv.WaitUntil(t, "the connection is reset", func() bool {
		sockets.each(func(s *socket) { s.ackedAt = s.ackedAt.Add(-maxStall) }) // as if that time had passed
		return len(sockets.Conns()) == 0
	})
}

// An accepted connection has the Linger of its listener, as on Linux: here its close is a reset.
func TestLingerOfListener(t *testing.T) {
	r := newRig(t)
	ln := must1(r.lib.Socket(api.TCP))
	must(r.lib.Bind(ln, netip.MustParseAddrPort("127.0.0.1:0")))
	must(r.lib.SetOption(ln, api.Linger(0)))
	must(r.lib.Listen(ln, 1))
	far := must1(net.Dial("tcp", must1(r.lib.LocalAddr(ln)).String()))
	defer far.Close()
	must(r.lib.Close(r.wait(r.lib.Accept(ln)).New))
	if _, err := readAll(far); !errors.Is(err, syscall.ECONNRESET) {
		t.Errorf("the far end found %v", err)
	}
}
