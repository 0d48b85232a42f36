package host_test

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"runtime"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/httpclient"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// forEachClient calls f with a host that dials and a listener of another host: on a wire, and on the kernel's sockets
// with both kinds of socket that they have.
func forEachClient(t *testing.T, f func(t *testing.T, h *ringtail.Host, n *api.Net, ln net.Listener)) {
	testenv.Slow(t, "a timeout in real time")
	t.Parallel()
	for _, kind := range []string{"stack", "package net", "kernel ops"} {
		if kind != "stack" && runtime.GOOS != "linux" {
			continue // package net does not report when a connection was used
		}
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			server, h := openPair(t, ringtail.Config{})
			address := "10.0.0.1:80"
			if kind != "stack" {
				server, h, address = openKernel(t, ringtail.Config{}), openKernel(t, ringtail.Config{}), ":0"
			}
			n := h.Net()
			if kind == "kernel ops" { // those of the queue API
				lib := api.New(struct{ api.Transport }{h.Transport()}, api.Config{})
				defer lib.Exit()
				n = lib.Net()
			}
			f(t, h, n, orPanic(server.Net().Listen("tcp", address)))
		})
	}
}

// Shutdown does not wait for the connections of pools: one that has had its answer, one that was never used, and one
// that the server has closed.
func TestShutdownWithIdlePool(t *testing.T) {
	forEachClient(t, func(t *testing.T, h *ringtail.Host, n *api.Net, ln net.Listener) {
		for _, closes := range []bool{false, true} {
			defer orPanic(n.Dial("tcp", ln.Addr().String())).Close()
			far := orPanic(ln.Accept())
			defer far.Close()
			if closes {
				far.Close()
			}
		}
		web := &http.Server{Handler: http.NotFoundHandler()}
		defer web.Close()
		go web.Serve(ln)
		reply := orPanic(httpclient.New(n).Get("http://" + ln.Addr().String()))
		orPanic(io.Copy(io.Discard, reply.Body))
		reply.Body.Close()

		limit, cancel := context.WithTimeout(t.Context(), 20*time.Second) // shorter than the idle timeout of net/http
		defer cancel()
		if err := h.Shutdown(limit); err != nil || limit.Err() != nil {
			t.Errorf("Shutdown: %v; its limit: %v", err, limit.Err())
		}
	})
}

// Silence does not make a connection idle if it was accepted, or has bytes that are unsent or unread. The error names
// these connections, and not the idle one.
func TestShutdownNamesConnections(t *testing.T) {
	forEachClient(t, func(t *testing.T, h *ringtail.Host, n *api.Net, ln net.Listener) {
		pair := func(ln net.Listener) (dialed, accepted net.Conn) {
			dialed, accepted = orPanic(n.Dial("tcp", ln.Addr().String())), orPanic(ln.Accept())
			t.Cleanup(func() { dialed.Close(); accepted.Close() })
			return dialed, accepted
		}
		_, served := pair(orPanic(n.Listen("tcp", "127.0.0.1:0")))
		unread, far := pair(ln)
		orPanic(far.Write([]byte("x")))
		unsent, far := pair(ln)
		go unsent.Write(make([]byte, 32<<20))
		orPanic(far.Read(make([]byte, 1)))
		pair(ln) // the last one to become idle

		ended, cancel := context.WithCancel(t.Context())
		cancel()
		var err error
		testenv.WaitUntil(t, "idle connections", func() bool {
			err = h.Transport().(interface{ Drain(context.Context) error }).Drain(ended)
			return !strings.HasPrefix(err.Error(), "4 ") && !strings.HasPrefix(err.Error(), "5 ")
		})
		if !errors.Is(err, context.Canceled) || !strings.HasPrefix(err.Error(), "3 connections") {
			t.Errorf("got %v", err)
		}
		for c, rest := range map[net.Conn]string{served: "", unread: " unread=1", unsent: " unacknowledged="} {
			if want := c.LocalAddr().String() + "->" + c.RemoteAddr().String() + " ESTABLISHED" + rest; !strings.Contains(err.Error(), want) {
				t.Errorf("%q lacks %q", err, want)
			}
		}
	})
}

// A response that takes a minute is lost with a warning, unless the program has chosen to wait for it.
func TestShutdownWithSlowServer(t *testing.T) {
	for name, c := range map[string]struct {
		ringtail.Config
		arrives bool
	}{
		"default":       {ringtail.Config{}, false},
		"gVisor's TCP":  {ringtail.Config{TCP: "gvisor"}, false},
		"several cores": {ringtail.Config{Cores: 2}, false},
		"short grace":   {ringtail.Config{ShutdownGrace: 30 * time.Second}, false},
		"long grace":    {ringtail.Config{ShutdownGrace: time.Minute, Cores: 2}, true},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				var log strings.Builder
				c.Logger = slog.New(slog.NewTextHandler(&log, &slog.HandlerOptions{Level: slog.LevelWarn}))
				h, server := openPair(t, c.Config)
				ln := orPanic(server.Net().Listen("tcp", "10.0.0.2:80"))
				request, far := orPanic(h.Net().Dial("tcp", "10.0.0.2:80")), orPanic(ln.Accept())
				unused := orPanic(h.Net().Dial("tcp", "10.0.0.2:80"))
				orPanic(request.Write([]byte("request")))
				defer time.AfterFunc(time.Minute, func() { far.Write([]byte("response")) }).Stop()
				response := make(chan error)
				go func() {
					_, err := request.Read(make([]byte, 8))
					response <- err
				}()
				if err := h.Shutdown(t.Context()); err != nil {
					t.Error(err)
				}
				if err := <-response; (err == nil) != c.arrives {
					t.Errorf("reading the response: %v", err)
				}
				names := func(c net.Conn) bool { return strings.Contains(log.String(), c.LocalAddr().String()+"->10.0.0.2:80") }
				if names(request) == c.arrives || names(unused) {
					t.Errorf("the request is from %v, and the log has %q", request.LocalAddr(), log.String())
				}
			})
		})
	}
}

// With kernel: the grace applies too, and the warning names a connection that has written last.
func TestShutdownOfKernelWithSlowServer(t *testing.T) {
	if testenv.RunInChild(t) {
		return
	}
	testenv.Slow(t, "a timeout in real time")
	if runtime.GOOS != "linux" {
		t.Skip("package net does not report when a connection was used")
	}
	ln := orPanic(net.Listen("tcp", "127.0.0.1:0"))
	defer ln.Close()
	var log strings.Builder
	patient := openKernel(t, ringtail.Config{ShutdownGrace: time.Hour})
	defer orPanic(patient.Net().Dial("tcp", ln.Addr().String())).Close()
	h := openKernel(t, ringtail.Config{Logger: slog.New(slog.NewTextHandler(&log, nil))})
	request := orPanic(h.Net().Dial("tcp", ln.Addr().String()))
	defer request.Close()
	orPanic(request.Write([]byte("request")))
	if err := h.Shutdown(t.Context()); err != nil || !strings.Contains(log.String(), request.LocalAddr().String()+"->") {
		t.Errorf("Shutdown: %v; the log has %q", err, log.String())
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := patient.Shutdown(ended); !errors.Is(err, context.Canceled) {
		t.Errorf("with a grace, the older connection was not waited for: %v", err)
	}
}

func orPanic[T any](v T, err error) T {
	if err != nil {
		panic(err)
	}
	return v
}
