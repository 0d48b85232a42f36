package host_test

import (
	"bytes"
	"context"
	"io"
	"net"
	"runtime"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
)

// A burst of the kernel's clients overflows the backlog, so most connections depend on SYN cookies, and the full accept
// queue drops their first segments. A client may be reset, but the server must never read a wrong stream.
func TestBurstOfKernelClients(t *testing.T) {
	testenv.FullOnly(t, "a burst of clients")
	for _, tcp := range []string{stack.TCPRingtail, stack.TCPGVisor} {
		t.Run(tcp, func(t *testing.T) {
			for range testenv.Size(1, 1, 10) {
				t.Run("", func(t *testing.T) { burstOfClients(newCoresLab(t, "tap", 1, ringtail.Config{TCP: tcp})) })
			}
		})
	}
}

func burstOfClients(l *coresLab) {
	const clients, backlog = 1500, 128
	lc := api.ListenConfig{Net: l.host.Net(), Backlog: backlog}
	ln, err := lc.Listen(l.Context(), "tcp", ":8")
	l.check(err)
	stream := randomBytes(101)

	// The last clients back off for many seconds, so only the long form waits for all of them.
	ctx, stop := context.WithTimeout(l.Context(), testenv.Patience)
	defer stop()
	enough := int32(testenv.Size(2*backlog, 2*backlog, clients))
	var served atomic.Int32
	serve := func(c net.Conn) {
		defer c.Close()
		got, err := io.ReadAll(c)
		if len(got) == 0 && ctx.Err() != nil {
			return // the client's dial was canceled just as it succeeded
		}
		if !bytes.HasPrefix(stream, got) || err == nil && len(got) != len(stream) {
			l.Errorf("the server read %d bytes, %.8x, and then %v; the client wrote %d, %.8x", len(got), got, err, len(stream), stream)
		} else if err == nil && served.Add(1) == enough {
			stop()
		}
	}
	var servers sync.WaitGroup
	servers.Go(func() {
		for l.host.Stats().TCP.AcceptQueueFull == 0 && ctx.Err() == nil {
			runtime.Gosched()
		}
		for c, err := ln.Accept(); err == nil; c, err = ln.Accept() {
			servers.Go(func() { serve(c) })
		}
	})

	l.kernel.Run("ping", "-c", "1", "-W", "60", hostIPs[0]) // the kernel queues few packets while it waits for ARP
	l.atOnce(clients, func(int) error {
		var c net.Conn
		err := l.kernel.Do(func() (err error) {
			c, err = new(net.Dialer).DialContext(ctx, "tcp", net.JoinHostPort(hostIPs[0], "8"))
			return err
		})
		if err != nil {
			return nil // the check below notices if too few are served
		}
		defer c.Close()
		c.Write(stream[:1]) // these calls fail if the client is reset
		c.Write(stream[1:])
		c.(*net.TCPConn).CloseWrite()
		defer context.AfterFunc(ctx, func() { c.Close() })()
		c.Read(make([]byte, 1)) // waits for the server's close
		return nil
	})
	overflows := l.host.Stats().TCP.AcceptQueueFull
	l.host.Close()
	servers.Wait()
	l.Logf("%d of %d clients were served; the accept queue overflowed %d times", served.Load(), clients, overflows)
	if served.Load() < backlog || overflows == 0 {
		l.Error("the test needs an overflow, and clients that are served")
	}
}
