package sim

import (
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/base/friend"
	"github.com/ringtail-net/ringtail/internal/testutil/echotest"
)

// Ops on memory queues are ordered as those on sockets are, in both kinds of worlds.
func TestMemoryQueue(t *testing.T) {
	exchange := func(lib *api.LibOS, between func()) {
		qd := must1(lib.MemoryQueue(api.MemoryLimit{Messages: 1}))
		pop := must1(lib.Pop(qd))
		between()
		must1(lib.Push(qd, api.SGAOf([]byte("a message"))))
		c := must1(lib.Wait(context.Background(), pop))
		if c.Err != nil || string(c.SGA.Segs[0]) != "a message" {
			t.Errorf("the pop brought %+v", c)
		}
		c.SGA.Free()
		must(lib.Close(qd))
	}
	w := New(1)
	defer w.Close()
	exchange(w.Host("a").LibOS(), func() { w.RunFor(time.Second) })
	Test(t, func(w *World) {
		exchange(w.Host("a").LibOS(), func() { time.Sleep(time.Second) })
	})
}

// After Exit all ops are complete, also those that were submitted just before.
func TestExitCompletesOps(t *testing.T) {
	exit := func(lib *api.LibOS, between func()) {
		udp, memory := must1(lib.Socket(api.UDP)), must1(lib.MemoryQueue(api.MemoryLimit{Messages: 1}))
		must(lib.Bind(udp, netip.MustParseAddrPort("0.0.0.0:7")))
		must1(lib.Pop(udp))
		must1(lib.Pop(memory))
		between()
		must1(lib.Pop(udp))
		must1(lib.Pop(memory))
		must(lib.Exit())
		if n := lib.Poll(make([]api.Completion, 9)); n != 4 {
			t.Errorf("%d of 4 ops are complete after Exit", n)
		}
	}
	w := New(1)
	defer w.Close()
	exit(w.Host("a").LibOS(), func() { w.RunFor(time.Second) })
	Test(t, func(w *World) {
		exit(w.Host("a").LibOS(), func() { time.Sleep(time.Second) })
	})
}

// Two queue servers on one host of a simulation, each with a LibOS of its own. A crash ends both.
func TestTwoServersOnOneHost(t *testing.T) {
	Test(t, func(w *World) {
		server, client := w.Host("server"), w.Host("client")
		errs := make(chan error, 2)
		for i, lib := range []*api.LibOS{server.LibOS(), server.LibOS().NewLibOS()} {
			ln := must1(lib.Socket(api.TCP))
			must(lib.Bind(ln, netip.AddrPortFrom(server.Addr(), uint16(7+i))))
			must(lib.Listen(ln, 8))
			go func() { errs <- echotest.ServeQueues(context.Background(), lib, ln) }()
		}
		var clients sync.WaitGroup
		for _, addr := range []string{"server:7", "server:8"} {
			clients.Go(func() {
				c := must1(client.Net().Dial("tcp", addr))
				defer c.Close()
				for range 100 {
					must1(io.WriteString(c, addr))
					if p := make([]byte, len(addr)); string(p[:must1(io.ReadFull(c, p))]) != addr {
						w.T.Errorf("%s answers %q", addr, p)
					}
				}
			})
		}
		clients.Wait()
		server.Crash()
		for range 2 {
			if err := <-errs; !errors.Is(err, net.ErrClosed) {
				w.T.Errorf("a server ends with %v", err)
			}
		}
	})
}

// Deadlines and cancellations end a call at their time. A close with Linger waits for the peer, any
// other does not.
func TestDeadlinesAndCloses(t *testing.T) {
	Test(t, func(w *World) {
		server, client := w.Host("server"), w.Host("client")
		ln := must1(server.Net().Listen("tcp", ":7"))
		c := must1(client.Net().Dial("tcp", "server:7")).(*api.Conn)
		peer := must1(ln.Accept())
		begin := time.Now()
		c.SetReadDeadline(begin.Add(3 * time.Second))
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) || time.Since(begin) != 3*time.Second {
			w.T.Errorf("Read: %v after %v, want a deadline of 3 s", err, time.Since(begin))
		}
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		begin = time.Now()
		heal := w.Partition(server)
		if _, err := client.Net().DialContext(ctx, "tcp", "server:7"); !errors.Is(err, context.DeadlineExceeded) || time.Since(begin) != time.Second {
			w.T.Errorf("DialContext: %v after %v, want a timeout of 1 s", err, time.Since(begin))
		}
		heal()
		must(c.SetLinger(10))
		must1(c.Write([]byte("last words")))
		begin = time.Now()
		if err := c.Close(); err != nil || time.Since(begin) < 2*time.Millisecond {
			w.T.Errorf("Close with Linger: %v after %v, less than a round trip", err, time.Since(begin))
		}
		if p, err := io.ReadAll(peer); err != nil || string(p) != "last words" {
			w.T.Errorf("the peer has read %q, %v", p, err)
		}
		begin = time.Now()
		if err := peer.Close(); err != nil || time.Since(begin) != 0 {
			w.T.Errorf("Close: %v after %v", err, time.Since(begin))
		}
	})
}

// Calls on a host of a world that has ended fail, and do not wait.
func TestAfterTheEnd(t *testing.T) {
	var w *World
	var h *Host
	Test(t, func(now *World) {
		w, h = now, now.Host("a")
		must1(h.Net().Listen("tcp", ":80")) // stays open
	})
	if _, err := h.Net().Dial("tcp", "a:80"); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Dial: %v", err)
	}
	if _, err := h.Net().Listen("tcp", ":80"); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Listen: %v", err)
	}
	if err := h.Ready(t.Context()); !errors.Is(err, net.ErrClosed) {
		t.Errorf("Ready: %v", err)
	}
	for what, f := range map[string]func(){"Restart": h.Restart, "Host": func() { w.Host("b") }} {
		func() {
			defer func() {
				if err, _ := recover().(error); err == nil || !strings.Contains(err.Error(), "its world ended") {
					t.Errorf("%s: %v", what, err)
				}
			}()
			f()
		}()
	}
	h.Crash()
	w.Logf("afterwards")
	w.At(time.Second, func() { t.Error("something happens afterwards") })
	w.Partition(h)()
	if s := w.Stats(); s.Ops == 0 {
		t.Errorf("statistics: %+v", s)
	}
}

// Package server derives its default limit from this value.
func TestServersLearnTheMemoryLimit(t *testing.T) {
	w := New(1)
	defer w.Close()
	var cfg HostConfig
	cfg.Stack.Limits.Memory = 300 << 20
	if got := friend.Of(w.NewHost("a", cfg).Net()).Served().MaxMemory; got != cfg.Stack.Limits.Memory {
		t.Errorf("the limit is %d", got)
	}
}
