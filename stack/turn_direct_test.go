package stack

import (
	"bytes"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/contract/direct"
)

// A call that finishes without an op must have the result that the op would have had. These tests use the APIs only.

// onDirectConn runs a test in virtual time with both ends of a connection, and the host of the near one.
func onDirectConn(t *testing.T, cfg Config, f func(t *testing.T, near, far *api.Conn, h *Host)) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(t, cfg, loopback.Config{})
		ready(t, a, b)
		ln, err := api.New(b, api.Config{}).Net().Listen("tcp", ":7")
		if err != nil {
			t.Fatal(err)
		}
		near, err := api.New(a, api.Config{}).Net().Dial("tcp", "10.0.0.2:7")
		if err != nil {
			t.Fatal(err)
		}
		far, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		f(t, near.(*api.Conn), far.(*api.Conn), a)
	})
}

// arrive lets the hosts process what is under way.
func arrive() { time.Sleep(100 * time.Millisecond) }

// Each call here could finish at once, because bytes wait and the send buffer is empty.
func TestDirectCallsFailLikeOps(t *testing.T) {
	for name, test := range map[string]struct {
		before      func(near, far *api.Conn, h *Host)
		read, write error
	}{
		"deadline in the past": {func(c, _ *api.Conn, _ *Host) { c.SetDeadline(time.Now()) }, os.ErrDeadlineExceeded, os.ErrDeadlineExceeded},
		"deadline has passed": {func(c, _ *api.Conn, _ *Host) { c.SetDeadline(time.Now().Add(time.Millisecond)); arrive() },
			os.ErrDeadlineExceeded, os.ErrDeadlineExceeded},
		"deadline removed": {func(c, _ *api.Conn, _ *Host) { c.SetDeadline(time.Now()); c.SetDeadline(time.Time{}) }, nil, nil},
		"closed":           {func(c, _ *api.Conn, _ *Host) { c.Close() }, net.ErrClosed, net.ErrClosed},
		"host closed":      {func(_, _ *api.Conn, h *Host) { h.Close() }, net.ErrClosed, net.ErrClosed},
		"shut down":        {func(c, _ *api.Conn, _ *Host) { c.CloseRead(); c.CloseWrite() }, nil, syscall.EPIPE},
		"reset":            {func(_, far *api.Conn, _ *Host) { far.SetLinger(0); far.Close(); arrive() }, nil, syscall.ECONNRESET},
	} {
		t.Run(name, func(t *testing.T) {
			onDirectConn(t, Config{}, func(t *testing.T, near, far *api.Conn, h *Host) {
				far.Write([]byte("x"))
				arrive()
				test.before(near, far, h)
				if n, err := near.Read(make([]byte, 2)); !errors.Is(err, test.read) || (n == 1) != (err == nil) {
					t.Errorf("read %d bytes: %v; want %v", n, err, test.read)
				}
				if n, err := near.Write([]byte("x")); !errors.Is(err, test.write) || (n == 1) != (err == nil) {
					t.Errorf("wrote %d bytes: %v; want %v", n, err, test.write)
				}
			})
		})
	}
}

// Short writes to a peer that does not read stop at the send buffer, and at the limit of memory. No byte is lost.
func TestDirectWritesWaitForRoom(t *testing.T) {
	const most = 128 << 10
	for name, cfg := range map[string]Config{"buffer": {}, "memory": {Limits: Limits{MemoryPerPeer: most / 2}}} {
		t.Run(name, func(t *testing.T) {
			onDirectConn(t, cfg, func(t *testing.T, near, far *api.Conn, h *Host) {
				if name == "buffer" {
					near.SetWriteBuffer(most)
				}
				near.SetWriteDeadline(time.Now().Add(time.Second))
				written, err := 0, error(nil)
				for n := 0; err == nil && written < 16<<20; written += n {
					n, err = near.Write(make([]byte, 1000))
				}
				if held := h.Stats().Conns[0].SendQueue; !errors.Is(err, os.ErrDeadlineExceeded) || held > most {
					t.Errorf("the host holds %d bytes: %v", held, err)
				}
				near.CloseWrite()
				if n, err := io.Copy(io.Discard, far); int(n) != written || err != nil {
					t.Errorf("%d of %d bytes have arrived: %v", n, written, err)
				}
			})
		})
	}
}

// Goroutines share both ends. Every write arrives in one piece and once, in the order of its goroutine.
func TestDirectCallsOfManyGoroutines(t *testing.T) {
	const goroutines, writes, size = 4, 250, 700
	onDirectConn(t, Config{}, func(t *testing.T, near, far *api.Conn, _ *Host) {
		near.SetWriteBuffer(4096) // so some writes wait, and others finish at once
		var writers, readers sync.WaitGroup
		for g := range byte(goroutines) {
			writers.Go(func() {
				for i := range byte(writes) {
					near.Write(bytes.Repeat([]byte{g, i}, size/2))
				}
			})
		}
		var echoed [goroutines]int64
		for g := range goroutines {
			readers.Go(func() { echoed[g], _ = io.Copy(io.Discard, struct{ io.Reader }{near}) })
		}
		var next [goroutines]byte
		for range goroutines * writes {
			p := make([]byte, size)
			if _, err := io.ReadFull(far, p); err != nil || !bytes.Equal(p, bytes.Repeat([]byte{p[0], next[p[0]%goroutines]}, size/2)) {
				t.Fatalf("after %v writes: % x: %v", next, p, err)
			}
			next[p[0]]++
			far.Write(p)
		}
		far.Close()
		writers.Wait()
		if readers.Wait(); echoed[0]+echoed[1]+echoed[2]+echoed[3] != goroutines*writes*size {
			t.Errorf("the readers have got %v bytes", echoed)
		}
	})
}

func (tk *connPair) token(id api.Token, err error) api.Token {
	tk.Helper()
	tk.must(err)
	return id
}

// mustPop checks the bytes of a pop of the server.
func (tk *connPair) mustPop(id api.Token, want string) {
	tk.Helper()
	c := tk.wait(tk.server, id)
	defer c.SGA.Free()
	if got := string(bytes.Join(c.SGA.Segs, nil)); got != want {
		tk.Fatalf("popped %.40q, want %.40q", got, want)
	}
}

// A push of one buffer and a pop of bytes that are there can finish at once. They do not overtake earlier ops.
func TestDirectCallsKeepTheOrder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tk, _, _ := newConnPair(t, Config{})
		two := func(a, b string) api.SGA { return api.SGAOf([]byte(a), []byte(b)) }
		one := func(a string) api.SGA { return api.SGAOf([]byte(a)) }
		waiting := tk.token(tk.server.PopN(tk.far, 1))

		_, err := tk.client.Submit([]api.Submission{
			{Op: api.OpPush, QD: tk.near, SGA: one("a")}, {Op: api.OpPush, QD: tk.near, SGA: two("b", "c")}, {Op: api.OpPush, QD: tk.near, SGA: one("d")},
		})
		tk.must(err)
		for _, s := range []api.SGA{one("e"), two("f", "g"), one("h")} {
			tk.token(tk.client.Push(tk.near, s)) // posted, because there are completions to take
		}
		second := tk.token(tk.server.PopN(tk.far, 1))
		arrive()
		tk.mustPop(waiting, "a")
		tk.mustPop(second, "b")
		tk.mustPop(tk.token(tk.server.Pop(tk.far)), "cdefgh")

		tk.token(tk.client.Push(tk.near, one("i")))
		tk.must(tk.client.Close(tk.near))
		tk.mustPop(tk.token(tk.server.Pop(tk.far)), "i")
		if c := tk.wait(tk.server, tk.token(tk.server.Pop(tk.far))); !c.EOF {
			t.Errorf("%+v", c)
		}
	})
}

// A short push does not use the room for which a long one waits.
func TestDirectPushFollowsOneThatWaits(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tk, _, _ := newConnPair(t, Config{})
		tk.must(tk.server.SetOption(tk.far, api.ReadBuffer(8<<10)))
		tk.must(tk.client.SetOption(tk.near, api.WriteBuffer(64<<10)))
		long := bytes.Repeat([]byte("long"), 64<<10)
		tk.token(tk.client.Push(tk.near, api.SGAOf(long)))
		for piece := range slices.Chunk(long, 4<<10) {
			arrive()
			tk.token(tk.client.Push(tk.near, api.SGAOf([]byte("!"))))
			tk.mustPop(tk.token(tk.server.PopN(tk.far, len(piece))), string(piece))
		}
	})
}

// A write with api.Acked waits for the peer, although it fits the buffer.
func TestDirectWriteWaitsIfAcked(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair(t, Config{Acked: true}, loopback.Config{})
		ready(t, a, b)
		server, client := api.New(b, api.Config{}).Net(), api.New(a, api.Config{}).Net()
		server.Listen("tcp", ":7")
		c, err := (&api.Dialer{Net: client, Options: []api.Option{api.Acked}}).Dial("tcp", "10.0.0.2:7")
		if err != nil {
			t.Fatal(err)
		}
		b.own.links[0].dev.Close() // so the peer sends nothing, not even a reset
		c.SetDeadline(time.Now().Add(time.Second))
		if _, err := c.Write([]byte("x")); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("a write that is not acknowledged: %v", err)
		}
	})
}

// RunPosted sends the bytes that wait for later calls, also while a read has the lock of the turn.
func TestRunPostedDuringDirectRead(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tk, a, _ := newConnPair(t, Config{})
		tk.push(tk.server, tk.far)
		tk.push(tk.server, tk.far)
		tk.wait(tk.client, tk.token(tk.client.PopN(tk.near, 1)))
		tk.token(tk.client.Push(tk.near, api.SGAOf([]byte("a")))) // its completion makes the next push wait for more
		tk.token(tk.client.Push(tk.near, api.SGAOf([]byte("b"))))
		read := api.NewOp()
		read.Request = api.Request{Kind: api.KindRead, Sock: a.newestSocket(), Bufs: [][]byte{make([]byte, 1)}}
		read.Done = func(*api.Op) { a.RunPosted() } // as another goroutine could at this moment
		start := time.Now()
		a.Post(read)
		tk.mustPop(tk.token(tk.server.PopN(tk.far, 1)), "a")
		if tk.mustPop(tk.token(tk.server.PopN(tk.far, 1)), "b"); time.Since(start) > 0 {
			t.Errorf("the byte has waited for %v", time.Since(start))
		}
	})
}

// A simulation recovers from a panic under a core's lock, to report it with its seed.
func TestSimulatedCoreLetsPanicsPass(t *testing.T) {
	c := newTestPeer(t, Config{}, "IPv4")
	defer func() {
		if recover() == nil {
			t.Error("the panic has not arrived")
		}
	}()
	core := c.s.Hold()
	defer core.Release(direct.Now)
	defer core.ExitOnPanic()
	panic("a bug")
}
