package host_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/server"
)

// A lineFunc is the output of a log.
type lineFunc func(line string)

func (f lineFunc) Write(line []byte) (int, error) {
	f(string(line))
	return len(line), nil
}

// loggerOf returns a logger that calls f with each line that contains text.
func loggerOf(text string, f func(line string)) *slog.Logger {
	output := lineFunc(func(line string) {
		if strings.Contains(line, text) {
			f(line)
		}
	})
	return slog.New(slog.NewTextHandler(output, nil))
}

// withSilentGateway returns cfg with a gateway that does not exist. It calls f with the warning about that
// gateway, which a turn logs during dialBehindGateway.
func withSilentGateway(cfg ringtail.Config, f func(line string)) ringtail.Config {
	cfg.Gateways = []netip.Addr{netip.MustParseAddr("10.0.0.254")}
	cfg.Logger = loggerOf("a gateway does not answer", f)
	return cfg
}

func dialBehindGateway(t *testing.T, h *ringtail.Host) {
	t.Helper()
	if _, err := h.Net().Dial("tcp", "10.9.0.1:80"); err == nil {
		t.Fatal("the gateway exists")
	}
}

// forEachStack runs f in a bubble, with both TCPs and with several cores.
func forEachStack(t *testing.T, f func(*testing.T, ringtail.Config)) {
	for name, cfg := range map[string]ringtail.Config{"default": {}, "gvisor": {TCP: "gvisor"}, "cores": {Cores: 2}} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { f(t, cfg) })
		})
	}
}

func TestLogHandlerMayBlock(t *testing.T) {
	forEachStack(t, func(t *testing.T, cfg ringtail.Config) {
		blocked := make(chan bool, 2)
		release := make(chan struct{})
		defer close(release)
		h, client := openPair(t, withSilentGateway(cfg, func(string) {
			blocked <- true
			<-release
		}))
		dialBehindGateway(t, h)
		<-blocked
		connect(t, listen(t, h), client)
	})
}

// A dial that waited for its warning would miss its deadline beside a slow handler. It would never
// return if the handler itself had dialed, as one that reconnects to its collector does.
func TestFailedDialDoesNotWaitForTheLog(t *testing.T) {
	forEachStack(t, func(t *testing.T, cfg ringtail.Config) {
		warned := make(chan time.Time, 2)
		h, _ := openPair(t, withSilentGateway(cfg, func(string) {
			warned <- time.Now()
			time.Sleep(time.Minute)
		}))
		dialBehindGateway(t, h)
		if late := time.Since(<-warned); late > 0 {
			t.Errorf("the dial has returned %v after its warning", late)
		}

		dialer := api.Dialer{Net: h.Net(), Timeout: 10 * time.Millisecond}
		start := time.Now()
		_, err := dialer.Dial("tcp", "10.0.0.7:80")
		if took := time.Since(start); took != dialer.Timeout {
			t.Errorf("a dial with a timeout of %v has returned %v after %v", dialer.Timeout, err, took)
		}
	})
}

func TestLogHandlerMayCallStats(t *testing.T) {
	forEachStack(t, func(t *testing.T, cfg ringtail.Config) {
		var h *ringtail.Host
		names := make(chan string, 2)
		h, _ = openPair(t, withSilentGateway(cfg, func(string) { names <- h.Stats().Host }))
		dialBehindGateway(t, h)
		if name := <-names; name != "server" {
			t.Errorf("the handler has read the statistics of %q", name)
		}
	})
}

func TestLogHandlerMayWriteThroughItsHost(t *testing.T) {
	forEachStack(t, func(t *testing.T, cfg ringtail.Config) {
		var out, in net.Conn
		h, collector := openPair(t, withSilentGateway(cfg, func(line string) { io.WriteString(out, line) }))
		out, in = connect(t, listen(t, h), collector)
		dialBehindGateway(t, h)
		line, err := bufio.NewReader(in).ReadString('\n')
		if !strings.Contains(line, "gateway=10.0.0.254") {
			t.Errorf("the collector has received %q, %v", line, err)
		}
	})
}

// freeTwice makes the queue API log an error.
func freeTwice(h *ringtail.Host) {
	sga := h.LibOS().Alloc(1)
	sga.Free()
	sga.Free()
}

// The handler is waiting for a socket of the host, so Close must close that socket first.
func TestCloseWaitsForTheLogLast(t *testing.T) {
	for _, spec := range []string{"", "kernel:"} {
		var conn net.PacketConn
		var readErr error
		read := func(string) { _, _, readErr = conn.ReadFrom(make([]byte, 1)) }
		h := orPanic(ringtail.Open(ringtail.Config{HAL: spec, Logger: loggerOf("freed twice", read)}))
		conn = orPanic(h.Net().ListenPacket("udp", "127.0.0.1:0"))
		freeTwice(h)
		h.Close()
		if !errors.Is(readErr, net.ErrClosed) {
			t.Errorf("HAL %q: after Close, the result of the handler's read is %v", spec, readErr)
		}
	}
}

func TestWaitsForASlowLog(t *testing.T) {
	for _, delay := range []time.Duration{time.Millisecond, time.Hour} {
		synctest.Test(t, func(t *testing.T) {
			var lines atomic.Int32
			cfg := ringtail.Config{HAL: "loopback:" + t.Name(), Addrs: prefixes("10.0.0.1/24")}
			cfg.Gateways = []netip.Addr{cfg.Addrs[0].Addr()} // Open warns of this
			cfg.Logger = loggerOf("", func(string) {
				time.Sleep(delay)
				lines.Add(1)
			})
			want := min(delay, time.Second)

			start := time.Now()
			h := orPanic(ringtail.Open(cfg))
			if took := time.Since(start); took != want {
				t.Errorf("Open has taken %v, want %v", took, want)
			}

			start = time.Now()
			freeTwice(h)
			err := h.Ready(t.Context())
			if took := time.Since(start); err != nil || took != want {
				t.Errorf("Ready has returned %v after %v, want nil after %v", err, took, want)
			}

			h.Close()
			if n := lines.Load(); n != 2 {
				t.Errorf("after Close the log has %d lines, want 2", n)
			}
		})
	}
}

func TestLimitIsLoggedBehindAFullQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		release := make(chan struct{})
		var last string
		var cfg ringtail.Config
		cfg.Limits.Conns = 1
		cfg.Logger = loggerOf("", func(line string) {
			<-release
			last = line
		})
		h, client := openPair(t, cfg)
		connect(t, listen(t, h), client)
		for range 2000 {
			freeTwice(h)
			synctest.Wait()
		}
		if _, err := client.Net().Dial("tcp", "10.0.0.1:80"); err == nil {
			t.Error("the host has exceeded its limit")
		}
		close(release)
		h.Close()
		if !strings.Contains(last, "--max-conns") {
			t.Errorf("the last line is %q", last)
		}
	})
}

func TestServerDoesNotWaitForTheLog(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lines := make(chan string)
		h, client := openPair(t, ringtail.Config{Logger: loggerOf("a panic", func(line string) { lines <- line })})
		s := server.Server{Handler: func(*server.Conn, []byte) (int, error) { panic("a bug") }}
		orPanic(s.Listen(h.LibOS(), netip.MustParseAddrPort("10.0.0.1:80")))
		ctx, stop := context.WithCancel(t.Context())
		served := make(chan error)
		go func() { served <- s.Serve(ctx) }()
		for range 2 {
			conn := orPanic(client.Net().Dial("tcp", "10.0.0.1:80"))
			conn.SetDeadline(time.Now().Add(time.Minute))
			io.WriteString(conn, "request")
			if _, err := io.ReadAll(conn); errors.Is(err, os.ErrDeadlineExceeded) {
				t.Error("the server has not closed the connection")
			}
			conn.Close()
		}
		<-lines
		stop()
		<-served
	})
}
