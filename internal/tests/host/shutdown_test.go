package host_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/http"
	"net/netip"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/echotest"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// openPair opens 10.0.0.1 by a Config and 10.0.0.2 on the same wire.
func openPair(t *testing.T, cfg ringtail.Config) (server, client *ringtail.Host) {
	t.Helper()
	cfg.HAL, cfg.Name, cfg.Addrs = "loopback:"+t.Name(), "server", prefixes("10.0.0.1/24")
	hosts := []ringtail.Config{cfg, {HAL: cfg.HAL, Name: "client", Addrs: prefixes("10.0.0.2/24")}}
	for i, at := range []**ringtail.Host{&server, &client} {
		h, err := ringtail.Open(hosts[i])
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := h.Close(); err != nil {
				t.Error(err)
			}
		})
		*at = h
	}
	return server, client
}

// connect returns both ends of a connection.
func connect(t *testing.T, ln net.Listener, client *ringtail.Host) (accepted, dialed net.Conn) {
	t.Helper()
	dialed, err := client.Net().Dial("tcp", "10.0.0.1:80")
	if err != nil {
		t.Fatal(err)
	}
	if accepted, err = ln.Accept(); err != nil {
		t.Fatal(err)
	}
	return accepted, dialed
}

func listen(t *testing.T, h *ringtail.Host) net.Listener {
	t.Helper()
	ln, err := h.Net().Listen("tcp", ":80")
	if err != nil {
		t.Fatal(err)
	}
	return ln
}

// untilRefused waits until the server refuses connections, because it shuts down.
func untilRefused(t *testing.T, client *ringtail.Host) {
	t.Helper()
	testenv.WaitUntil(t, "the server refuses connections", func() bool {
		c, err := client.Net().Dial("tcp", "10.0.0.1:80")
		if err == nil {
			c.Close()
		}
		return errors.Is(err, syscall.ECONNREFUSED)
	})
}

// A host without connections shuts down at once.
func TestShutdownIdle(t *testing.T) {
	h, err := ringtail.Open(ringtail.Config{
		HAL: "loopback:" + t.Name(), Addrs: prefixes("10.0.0.1/24"), Pcap: filepath.Join(t.TempDir(), "x.pcapng"),
	})
	if err != nil {
		t.Fatal(err)
	}
	ln := listen(t, h)
	accepted := make(chan error, 1)
	go func() {
		_, err := ln.Accept()
		accepted <- err
	}()
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	for _, ctx := range []context.Context{t.Context(), t.Context(), ended} {
		if err := h.Shutdown(ctx); err != nil {
			t.Error(err)
		}
	}
	if err := errors.Join(h.Close(), ln.Close()); err != nil {
		t.Error(err)
	}
	if err := <-accepted; !errors.Is(err, net.ErrClosed) {
		t.Errorf("the pending accept: %v", err)
	}
	if _, err := h.Net().Listen("tcp", ":81"); !errors.Is(err, net.ErrClosed) {
		t.Errorf("listening at a host that was shut down: %v", err)
	}
}

// Shutdown returns when all data have arrived, over a wire that loses frames, at a slow peer.
func TestShutdownDelivers(t *testing.T) {
	server, client := openPair(t, ringtail.Config{Faults: "drop=2%,delay=1ms", Seed: 5})
	ln := listen(t, server)
	c, peer := connect(t, ln, client)
	sent := bytes.Repeat([]byte("ringtail"), 100_000)
	if _, err := c.Write(sent); err != nil {
		t.Fatal(err)
	}
	c.Close()
	done := make(chan error, 1)
	go func() { done <- server.Shutdown(t.Context()) }()
	// A dial could not tell that the shutdown has begun: if its SYN is lost, the server is gone before the next one.
	if _, err := ln.Accept(); !errors.Is(err, net.ErrClosed) {
		t.Fatalf("accepting during the shutdown: %v", err)
	}
	var got []byte
	for b := make([]byte, 1000); ; {
		n, err := peer.Read(b)
		got = append(got, b[:n]...)
		if err == io.EOF {
			break
		}
		if err != nil {
			t.Fatalf("after %d bytes: %v", len(got), err)
		}
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
	if !bytes.Equal(got, sent) {
		t.Errorf("%d bytes came, %d were written", len(got), len(sent))
	}
}

// With Shutdown of net/http's server and of the host, running requests are completed.
func TestShutdownWithHTTP(t *testing.T) {
	server, client := openPair(t, ringtail.Config{Faults: "drop=1%,delay=1ms", Seed: 6})
	called, release := make(chan struct{}), make(chan struct{})
	web := &http.Server{Handler: http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		close(called)
		<-release
		w.Write(bytes.Repeat([]byte("late "), 100_000))
	})}
	ln := listen(t, server)
	served := make(chan error, 1)
	go func() { served <- web.Serve(ln) }()
	body := make(chan string, 1)
	go func() {
		tr := &http.Transport{DialContext: client.Net().DialContext}
		defer tr.CloseIdleConnections()
		reply, err := (&http.Client{Transport: tr}).Get("http://10.0.0.1/")
		if err != nil {
			body <- err.Error()
			return
		}
		defer reply.Body.Close()
		b, err := io.ReadAll(reply.Body)
		if err != nil {
			b = []byte(err.Error())
		}
		body <- string(b)
	}()
	<-called
	done := make(chan error, 1)
	go func() { done <- errors.Join(web.Shutdown(t.Context()), server.Shutdown(t.Context())) }()
	untilRefused(t, client)
	close(release)
	if got := <-body; got != strings.Repeat("late ", 100_000) {
		t.Errorf("%d bytes came: %.80s", len(got), got)
	}
	if err := <-done; err != nil {
		t.Error(err)
	}
	if err := <-served; err != http.ErrServerClosed {
		t.Errorf("Serve: %v", err)
	}
}

// Connections that are left when the context ends are reset, and counted in the error.
func TestShutdownGivesUp(t *testing.T) {
	server, client := openPair(t, ringtail.Config{})
	ln := listen(t, server)
	_, first := connect(t, ln, client)
	_, second := connect(t, ln, client)
	ctx, cancel := context.WithCancel(t.Context())
	done := make(chan error, 1)
	go func() { done <- server.Shutdown(ctx) }()
	untilRefused(t, client)
	cancel()
	if err := <-done; !errors.Is(err, context.Canceled) || !strings.Contains(err.Error(), "2 connections") {
		t.Errorf("got %v", err)
	} else if strings.Contains(err.Error(), "UserTimeout") {
		t.Errorf("the error advises a timeout although all bytes are acknowledged: %v", err)
	}
	for _, c := range []net.Conn{first, second} {
		if _, err := c.Read(make([]byte, 1)); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("a connection that was left: %v", err)
		}
	}
	if err := server.Shutdown(ctx); err != nil {
		t.Errorf("once more: %v", err)
	}
}

// A client that vanishes or stops reading during a response makes Shutdown fail, and the remedy
// that the error names works.
func TestShutdownWithUnresponsiveClient(t *testing.T) {
	for name, faults := range map[string]string{"vanished": "drop=100%", "not reading": "off"} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				err := shutdownDuringResponse(t, faults, 0)
				if !errors.Is(err, context.DeadlineExceeded) || !strings.Contains(err.Error(), "api.UserTimeout") {
					t.Errorf("without a UserTimeout: %v", err)
				}
			})
			synctest.Test(t, func(t *testing.T) {
				if err := shutdownDuringResponse(t, faults, 8*time.Second); err != nil {
					t.Errorf("with a UserTimeout: %v", err)
				}
			})
		})
	}
}

// shutdownDuringResponse returns the result of a Shutdown of 10 s, while a server with the faults
// sends a large response that the client does not read.
func shutdownDuringResponse(t *testing.T, faults string, userTimeout time.Duration) error {
	server, client := openPair(t, ringtail.Config{Faults: "off"})
	config := api.ListenConfig{Net: server.Net(), Options: []api.Option{api.UserTimeout(userTimeout)}}
	accepted, dialed := connect(t, orPanic(config.Listen(t.Context(), "tcp", ":80")), client)
	defer dialed.Close()
	if err := server.SetFaults(faults); err != nil {
		t.Fatal(err)
	}
	go func() {
		defer accepted.Close()
		accepted.Write(make([]byte, 16<<20))
	}()
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
	defer cancel()
	return server.Shutdown(ctx)
}

// Shutdown cannot tell a peer that has vanished from one that is unreachable for some seconds, so it
// must not give up on a silent peer before its context ends.
func TestShutdownOutlastsAnOutage(t *testing.T) {
	for name, test := range map[string]struct {
		hasDialed    bool          // the sender has dialed, and closes at once
		stop, outage time.Duration // since the write
	}{
		"dialed":           {true, 8 * time.Second, 9 * time.Second},
		"accepted":         {false, 8 * time.Second, 9 * time.Second},
		"short outage":     {false, 4 * time.Second, 5 * time.Second},
		"after the outage": {false, 10 * time.Second, 8 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				server, client := openPair(t, ringtail.Config{Faults: "off"})
				out, in := connect(t, listen(t, server), client)
				sender := server
				if test.hasDialed {
					out, in = in, out
					sender = client
				}
				server.SetFaults("drop=100%")
				time.AfterFunc(test.outage, func() { server.SetFaults("off") })
				sent := bytes.Repeat([]byte("ringtail"), 1000)
				orPanic(out.Write(sent))
				if test.hasDialed {
					out.Close()
				}
				time.Sleep(test.stop)
				out.Close()

				ctx, cancel := context.WithTimeout(t.Context(), 30*time.Second)
				defer cancel()
				if err := sender.Shutdown(ctx); err != nil {
					t.Error(err)
				}
				in.SetReadDeadline(time.Now().Add(time.Minute))
				if got, err := io.ReadAll(in); err != nil || !bytes.Equal(got, sent) {
					t.Errorf("the peer has read %d of %d bytes: %v", len(got), len(sent), err)
				}
			})
		})
	}
}

// Close does not wait for a Shutdown.
func TestCloseDuringShutdown(t *testing.T) {
	server, client := openPair(t, ringtail.Config{})
	_, peer := connect(t, listen(t, server), client)
	done := make(chan error, 2)
	for range 2 {
		go func() { done <- server.Shutdown(t.Context()) }()
	}
	untilRefused(t, client)
	if err := server.Close(); err != nil {
		t.Error(err)
	}
	for range 2 {
		// The second Shutdown may have begun after the connection was closed.
		if err := <-done; err != nil && !errors.Is(err, net.ErrClosed) {
			t.Errorf("Shutdown of a host that is closed meanwhile: %v", err)
		}
	}
	if _, err := peer.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("the connection: %v", err)
	}
}

// During Shutdown a loop over completions still serves open connections. Then it ends.
func TestShutdownQueueFace(t *testing.T) {
	server, client := openPair(t, ringtail.Config{Strict: true})
	lib := server.LibOS()
	ln, err := lib.Socket(api.TCP)
	if err := errors.Join(err, lib.Bind(ln, netip.MustParseAddrPort("10.0.0.1:80")), lib.Listen(ln, 16)); err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- echotest.ServeQueues(context.Background(), lib, ln) }()
	c, err := client.Net().Dial("tcp", "10.0.0.1:80")
	if err != nil {
		t.Fatal(err)
	}
	echo := func(text string) {
		t.Helper()
		b := make([]byte, len(text))
		if _, err := io.WriteString(c, text); err != nil {
			t.Fatal(err)
		}
		if _, err := io.ReadFull(c, b); err != nil || string(b) != text {
			t.Fatalf("%q, %v", b, err)
		}
	}
	echo("before")
	done := make(chan error, 1)
	go func() { done <- server.Shutdown(t.Context()) }()
	untilRefused(t, client)
	echo("meanwhile")
	select {
	case err := <-done:
		t.Errorf("it did not wait: %v", err)
	default:
	}
	c.Close()
	if err := <-done; err != nil {
		t.Error(err)
	}
	if err := <-served; !errors.Is(err, net.ErrClosed) {
		t.Errorf("the loop: %v", err)
	}
}
