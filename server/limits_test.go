package server_test

import (
	"bufio"
	"crypto/tls"
	"io"
	"net"
	"os"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/server"
)

func TestMaxRequestBytes(t *testing.T) {
	forEachVersion(t, func(t *testing.T, version uint16) {
		const limit = 100_000
		r := start(t, &server.Server{MaxRequestBytes: limit}, ringtail.Config{}, version)
		text := strings.Repeat("x", limit-len("echo \n"))
		r.expectLast(r.dial("echo "+text+"\nquit\n"), text+"\n")
		r.expectClose(nil)
		r.expectLast(r.dial("echo x"+text+"\n"), "")
		r.expectClose(syscall.EMSGSIZE)
		r.expectLog("MaxRequestBytes", 1)
	})
}

func TestLargestHolderIsClosed(t *testing.T) {
	forEachVersion(t, func(t *testing.T, version uint16) {
		r := start(t, &server.Server{MaxBufferedBytes: 1 << 20}, ringtail.Config{}, version)
		park := func(size int) (net.Conn, string) {
			text := strings.Repeat("x", size)
			c := r.dial("echo " + text)
			time.Sleep(time.Second)
			return c, text
		}
		small, smallText := park(70_000) // its buffer has 128 KiB
		largest, _ := park(270_000)
		park(140_000)
		r.expectCloses(0)
		next, nextText := park(140_000) // the bytes would fit, but their buffers do not
		r.expectCloses(1)
		r.expectClose(syscall.ENOBUFS)
		if n, err := largest.Read(make([]byte, 1)); n > 0 || err == nil || os.IsTimeout(err) {
			t.Errorf("the largest holder reads %d bytes, %v", n, err)
		}
		for c, text := range map[net.Conn]string{small: smallText, next: nextText} {
			io.WriteString(c, "\n")
			r.expect(c, text+"\n")
		}
		r.expectLog("MaxBufferedBytes", 1)

		// A response that is larger than any holder fails, and closes nobody else.
		r.dial("big 600000\n")
		time.Sleep(time.Second)
		r.expectCloses(1)
		r.expectClose(syscall.ENOBUFS)
		r.expect(r.dial("stream 3000000\n"), string(pattern(3_000_000)))
	})
}

// A core's share is the limit divided by the cores.
func TestCoresShareMaxBufferedBytes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, &server.Server{MaxBufferedBytes: 1 << 20}, ringtail.Config{Cores: 4}, 0)
		r.expect(r.dial("big 200000\n"), string(pattern(200_000)))
		r.dial("big 300000\n")
		r.expectClose(syscall.ENOBUFS)
	})
}

func TestLeftoverHoldsNoLargeBuffer(t *testing.T) {
	forEachVersion(t, func(t *testing.T, version uint16) {
		r := start(t, &server.Server{MaxBufferedBytes: 1 << 20}, ringtail.Config{}, version)
		for range 10 {
			r.dial(strings.Repeat("x", 200_000) + "\nx")
			time.Sleep(time.Second)
		}
		r.expectCloses(0)
	})
}

func TestIdleTimeout(t *testing.T) {
	forEachVersion(t, func(t *testing.T, version uint16) {
		r := start(t, &server.Server{IdleTimeout: time.Minute}, ringtail.Config{}, version)
		begin := time.Now()
		r.dial("")
		r.dial("hang\n")
		r.dial("stream 30000000\n")
		dripping, busy, slowReader := r.dial(""), r.dial(""), r.dial("big 60000000\n")
		for range 8 {
			if time.Sleep(10 * time.Second); time.Since(begin) <= time.Minute {
				r.expectCloses(0)
			}
			io.WriteString(dripping, "x")
			io.WriteString(busy, "echo a\n")
			r.expect(busy, "a\n")
			io.CopyN(io.Discard, slowReader, 1<<20)
		}
		r.expectCloses(3) // the silent client, the client that never reads, and the dripping client
		for range 3 {
			r.expectClose(os.ErrDeadlineExceeded)
		}
	})
}

// The sweep and the stop reach every connection, although they take several steps.
func TestManyConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const count = 700
		r := start(t, &server.Server{IdleTimeout: time.Minute}, ringtail.Config{}, 0)
		for range count {
			r.dial("")
		}
		time.Sleep(76 * time.Second)
		r.expectCloses(count)
		for range count {
			r.dial("")
		}
		begin := time.Now()
		if err := r.stop(); err != nil || time.Since(begin) > 3*time.Second {
			t.Errorf("Serve has returned %v after %v", err, time.Since(begin))
		}
	})
}

func TestClientThatDoesNotRead(t *testing.T) {
	forEachVersion(t, func(t *testing.T, version uint16) {
		var calls atomic.Int32
		r := start(t, &server.Server{Handler: func(c *server.Conn, in []byte) (int, error) {
			calls.Add(1)
			return lines(c, in)
		}}, ringtail.Config{}, version)
		c := bufio.NewReader(r.dial(strings.Repeat("big 100000\n", 150)))
		if time.Sleep(time.Minute); calls.Load() > 100 {
			t.Errorf("%d responses of 100 KB were written", calls.Load())
		}
		for want := string(pattern(100_000)); calls.Load() < 150 && !t.Failed(); {
			r.expect(c, want)
		}
	})
}

// Stalled handshakes hold up no other handshake, and end after ten seconds, or at a stop.
func TestStalledHandshakes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, &server.Server{}, ringtail.Config{}, tls.VersionTLS13)
		begin := time.Now()
		stalled := r.stall(100)
		for range 8 {
			go tls.Client(r.dialTCP(), &tls.Config{ServerName: "blocks"}).Handshake()
		}
		synctest.Wait()
		if r.expectLast(r.dial("echo a\nquit\n"), "a\n"); time.Since(begin) > time.Second {
			t.Errorf("a handshake has waited for %v", time.Since(begin))
		}
		for _, c := range append(stalled, r.dialTCP()) {
			r.expectLast(c, "")
		}
		if got := time.Since(begin).Round(time.Second); got != 10*time.Second {
			t.Errorf("the handshakes have ended after %v", got)
		}
		r.expectLog("took longer than 10s", 1)
		r.stall(100)
		begin = time.Now()
		if err := r.stop(); err != nil || time.Since(begin) > time.Second {
			t.Errorf("Serve has returned %v after %v", err, time.Since(begin))
		}
		r.expectCloses(1)
	})
}

// stall returns connections that have sent the beginning of a handshake.
func (r *rig) stall(count int) (conns []net.Conn) {
	for range count {
		c := r.dialTCP()
		io.WriteString(c, "\x16\x03\x01")
		conns = append(conns, c)
	}
	synctest.Wait()
	return conns
}

func TestFloodOfHandshakes(t *testing.T) {
	testenv.FullOnly(t, "4,096 connections")
	synctest.Test(t, func(t *testing.T) {
		var cfg ringtail.Config
		cfg.Limits.ConnsPerPeer = 10_000
		r := start(t, &server.Server{}, cfg, tls.VersionTLS13)
		begin := time.Now()
		established := r.dial("")
		oldest := r.stall(1)[0]
		r.stall(4095)
		r.expectLog("handshake has failed", 0)
		r.expect(r.dial("echo a\n"), "a\n")
		r.expectLast(oldest, "")
		io.WriteString(established, "echo b\n")
		r.expect(established, "b\n")
		r.expectLog("the slowest of 4096", 1)
		if got := time.Since(begin); got > time.Second {
			t.Errorf("the clients have waited for %v", got)
		}
	})
}

func TestFailedHandshakeGetsItsAlert(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, &server.Server{}, ringtail.Config{}, tls.VersionTLS13)
		r.dialTCP().Close() // a health check is no failure
		synctest.Wait()
		r.expectLog("handshake has failed", 0)
		c := tls.Client(r.dialTCP(), &tls.Config{ServerName: "test", MinVersion: tls.VersionTLS10, MaxVersion: tls.VersionTLS10})
		if err := c.Handshake(); err == nil || !strings.Contains(err.Error(), "remote error") {
			t.Errorf("a client with an old version: %v", err)
		}
		time.Sleep(time.Minute)
		r.expectLog("unsupported versions", 1)
		r.expectCloses(0)
	})
}

// The bytes of a handshake count, although crypto/tls holds them.
func TestHandshakesCountAsBuffers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, &server.Server{MaxBufferedBytes: 100_000}, ringtail.Config{}, tls.VersionTLS13)
		for range 10 {
			io.WriteString(r.dialTCP(), "\x16\x03\x01\x40\x00"+strings.Repeat("x", 15_000))
			synctest.Wait()
		}
		r.expectLog("share of MaxBufferedBytes", 1)
		r.expect(r.dial("echo a\n"), "a\n")
	})
}
