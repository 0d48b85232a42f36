package sim

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"net"
	"net/rpc"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

func bufferedHost(w *World, name string, size int) *Host {
	return w.NewHost(name, HostConfig{SendBuffer: size, Ports: []Port{{Link: badLink}}})
}

// Calls of net/rpc wait for a mutex while another one writes. With a send buffer that does not stop
// time. (Not every run is the same: the server answers calls that arrive together in goroutines of
// their own, in any order.)
func TestCallsAtOneTime(t *testing.T) {
	program := func(w *World) {
		server, client := bufferedHost(w, "server", 1<<20), bufferedHost(w, "client", 1<<20)
		ln := must1(server.Net().Listen("tcp", ":1234"))
		s := rpc.NewServer()
		must(s.Register(&Store{kept: map[string]int{}}))
		go func() { s.ServeConn(must1(ln.Accept())) }()
		c := rpc.NewClient(must1(dial(client, "server:1234")))
		var all sync.WaitGroup
		for i := range 8 {
			all.Go(func() {
				time.Sleep(time.Duration(i))
				for n := range 5 {
					was := 0
					if err := c.Call("Store.Put", Item{fmt.Sprint(i), n + 1}, &was); err != nil || was != n {
						w.T.Errorf("%d, %d: %d, %v", i, n, was, err)
					}
				}
			})
		}
		all.Wait()
		c.Close()
	}
	for seed := range uint64(testenv.Size(2, 5, 5)) {
		run(t, seed, program)
	}
}

// Streams of HTTP/2 share a connection and its mutex.
func TestStreamsAtOneTime(t *testing.T) {
	Test(t, func(w *World) {
		pool := secureWeb(w, bufferedHost(w, "server", 1<<20))
		c := http2(bufferedHost(w, "client", 1<<20), pool)
		var all sync.WaitGroup
		for i := range 8 {
			all.Go(func() {
				for n := range testenv.Size(1, 3, 3) {
					ask(w, c, fmt.Sprintf("https://server/%d/%d", i, n), 20_000)
				}
			})
		}
		all.Wait()
		c.CloseIdleConnections()
	})
}

// Data arrives whole and in order, before the end of the stream, also if it is longer than the
// buffer. After a failed write the next one returns the error.
func TestSendBuffer(t *testing.T) {
	Test(t, func(w *World) {
		server, client := w.Host("server"), bufferedHost(w, "client", 64<<10)
		ln := must1(server.Net().Listen("tcp", ":7"))
		want := pattern(testenv.Size(300_000, 1<<20, 1<<20))
		c := must1(dial(client, "server:7"))
		peer := must1(ln.Accept())
		reading := make(chan error)
		go func() {
			_, err := c.Read(make([]byte, 1))
			reading <- err
		}()
		for at, n := 0, 1; at < len(want); at, n = at+n, min(2*n, len(want)-at-n) {
			if got, err := c.Write(want[at : at+n]); got != n || err != nil {
				w.T.Fatalf("write: %d of %d, %v", got, n, err)
			}
		}
		begin := time.Now()
		must1(c.Write(nil))
		c.Close()
		if err := <-reading; !errors.Is(err, net.ErrClosed) || time.Since(begin) != 0 {
			w.T.Errorf("read: %v, %v after the close", err, time.Since(begin))
		}
		if got := must1(io.ReadAll(peer)); !bytes.Equal(got, want) {
			w.T.Errorf("%d bytes arrived, not the %d that were written", len(got), len(want))
		}

		c = must1(dial(client, "server:7"))
		peer = must1(ln.Accept())
		must1(c.Write([]byte("to the end")))
		must(c.(interface{ CloseWrite() error }).CloseWrite())
		if got := must1(io.ReadAll(peer)); string(got) != "to the end" {
			w.T.Errorf("before the end came %q", got)
		}
		if _, err := c.Write([]byte("and more")); !errors.Is(err, syscall.EPIPE) {
			w.T.Errorf("write behind the end: %v", err)
		}

		c = must1(dial(client, "server:7"))
		must1(ln.Accept())
		server.Crash()
		server.Restart()
		must1(c.Write([]byte("to whom?")))
		time.Sleep(10 * time.Second)
		if _, err := c.Write([]byte("hello?")); err != nil && !errors.Is(err, syscall.ECONNRESET) && !errors.Is(err, syscall.EPIPE) {
			w.T.Errorf("write to a host that knows nothing of it: %v", err)
		}
		time.Sleep(10 * time.Second)
		if _, err := c.Write([]byte("hello?")); err == nil {
			w.T.Error("a write succeeds though one before it has failed")
		}
		c.Close()
		peer.Close()

		ln = must1(server.Net().Listen("tcp", ":7"))
		c = must1(dial(client, "server:7"))
		must1(ln.Accept())
		server.Crash()
		server.Restart()
		must1(c.Write([]byte("to whom?")))
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
			w.T.Errorf("read from a host that knows nothing of it: %v", err)
		}
		if _, err := c.Write([]byte("hello?")); err == nil {
			w.T.Error("a write succeeds though a read has told that there is no connection")
		}
	})
}

// An empty write does not wait for the writes before it.
func TestEmptyWriteWithFullBuffers(t *testing.T) {
	Test(t, func(w *World) {
		server, client := w.Host("server"), bufferedHost(w, "client", 64<<10)
		ln := must1(server.Net().Listen("tcp", ":7"))
		c := must1(dial(client, "server:7"))
		must1(ln.Accept())                                  // and does not read
		for err, n := error(nil), 1; err == nil || n > 0; { // until TCP has no room at all
			c.SetWriteDeadline(time.Now().Add(time.Minute))
			n, err = c.Write(pattern(100_000))
		}
		c.SetWriteDeadline(time.Now().Add(time.Minute))
		must1(c.Write(pattern(10_000))) // only the send buffer has room
		begin := time.Now()
		if n, err := c.Write(nil); n != 0 || err != nil || time.Since(begin) != 0 {
			w.T.Errorf("an empty write returns %d, %v after %v", n, err, time.Since(begin))
		}
	})
}

// A write that needs no room returns before the event loop runs: an empty one, and one that must fail.
// Otherwise a mutex around it would stop time.
func TestWritesThatDoNotWait(t *testing.T) {
	Test(t, func(w *World) {
		server, client := w.Host("server"), w.NewHost("client", HostConfig{SendBuffer: 64 << 10})
		ln := must1(server.Net().Listen("tcp", ":7"))
		write := func(what string, c net.Conn, data string, want error) {
			before := w.loop.idleCount.Load()
			if _, err := c.Write([]byte(data)); !errors.Is(err, want) || w.loop.idleCount.Load() != before {
				w.T.Errorf("%s: %v after %d rounds of the event loop, want %v at once", what, err, w.loop.idleCount.Load()-before, want)
			}
		}
		c := must1(dial(client, "server:7"))
		must1(ln.Accept())
		write("empty", c, "", nil)
		c.SetReadDeadline(time.Now().Add(time.Second))
		c.Read(make([]byte, 1))
		write("after a read has timed out", c, "x", nil)
		must(c.(*api.Conn).CloseWrite())
		write("after CloseWrite", c, "x", syscall.EPIPE)
		write("empty, after CloseWrite", c, "", syscall.EPIPE)

		c = must1(dial(client, "server:7"))
		peer := must1(ln.Accept()).(*api.Conn)
		must(peer.SetLinger(0))
		peer.Close()
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
			w.T.Fatalf("read: %v", err)
		}
		write("after a reset", c, "x", syscall.EPIPE)
	})
}

func TestSendBufferKeepsTheCauseOfAFailure(t *testing.T) {
	Test(t, func(w *World) {
		server, client := w.Host("server"), w.NewHost("client", HostConfig{SendBuffer: 16 << 20})
		ln := must1(server.Net().Listen("tcp", ":7"))
		c := must1(dial(client, "server:7"))
		peer := must1(ln.Accept())
		must1(c.Write(make([]byte, 12<<20)))
		must1(c.Write([]byte("a second write")))
		must1(peer.Read(make([]byte, 1)))
		peer.Close()
		time.Sleep(time.Second)
		if _, err := c.Write([]byte("late")); !errors.Is(err, syscall.ECONNRESET) {
			w.T.Errorf("the write after the reset: %v", err)
		}
	})
}
