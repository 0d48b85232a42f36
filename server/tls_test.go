package server_test

import (
	"context"
	"crypto/tls"
	"fmt"
	"io"
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/server"
)

// A corkedConn holds back all writes after the first, until flush.
type corkedConn struct {
	net.Conn
	writes int
	held   []byte
}

func (c *corkedConn) Write(p []byte) (int, error) {
	if c.writes++; c.writes == 1 {
		return c.Conn.Write(p)
	}
	c.held = append(c.held, p...)
	return len(p), nil
}

func (c *corkedConn) flush() {
	c.Conn.Write(c.held)
	c.held = nil
}

// A request that arrives with the end of the handshake keeps its bytes while more bytes arrive.
func TestInputOfGoSurvivesThePopOfTheHandshake(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := start(t, &server.Server{}, ringtail.Config{}, tls.VersionTLS13)
		raw := &corkedConn{Conn: r.dialTCP()}
		c := tls.Client(raw, r.tls)
		io.WriteString(c, "slow mine\necho ")
		raw.flush()
		time.Sleep(100 * time.Millisecond)
		io.WriteString(c, strings.Repeat("x", 600)+"\n")
		raw.flush()
		time.Sleep(100 * time.Millisecond)
		r.dial("echo SECRET of another client")
		r.expect(c, "hello\nslow:mine\n")
	})
}

// The FIN arrives while the handshake still runs. It fails only a handshake that is incomplete.
func TestHalfCloseDuringTheHandshake(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := startSigning(t, 2, func(c *tls.Config) {
			c.VerifyConnection = func(tls.ConnectionState) error { time.Sleep(time.Second); return nil }
			c.ClientAuth = tls.RequestClientCert // moves the callback behind the client's second flight
		})
		raw := &corkedConn{Conn: r.dialTCP()}
		c := tls.Client(raw, r.tls)
		io.WriteString(c, "echo a\n")
		raw.flush()
		closeWrite(raw.Conn)
		r.expect(c, "hello\na\n")

		raw = &corkedConn{Conn: r.dialTCP()}
		tls.Client(raw, r.tls).Handshake()
		closeWrite(raw.Conn)
		time.Sleep(time.Second)
		r.expectLog(io.ErrUnexpectedEOF.Error(), 1)
	})
}

// badRecord is application data that no key decrypts.
var badRecord = "\x17\x03\x03\x00\x20" + strings.Repeat("x", 32)

func TestBadRecordEndsGo(t *testing.T) {
	for _, size := range []int{1 << 20, 10} {
		inVirtualTime(t, func(t *testing.T) {
			var writes atomic.Int32
			r := start(t, &server.Server{Handler: func(c *server.Conn, in []byte) (int, error) {
				c.Go(func(_ context.Context, w io.Writer) error {
					for {
						time.Sleep(time.Second)
						if _, err := w.Write(make([]byte, size)); err != nil {
							return err
						}
						writes.Add(1)
					}
				})
				return len(in), nil
			}}, ringtail.Config{}, tls.VersionTLS13)
			c := r.dial("a").(*tls.Conn).NetConn()
			synctest.Wait()
			io.WriteString(c, badRecord)
			synctest.Wait()
			c.Close()
			time.Sleep(time.Hour)
			if len(r.closed) == 0 {
				t.Errorf("size %d: open an hour after the client has left; %d writes succeeded", size, writes.Load())
			}
		})
	}
}

func TestBadRecordClosesAnIdleConnection(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := start(t, &server.Server{IdleTimeout: -1}, ringtail.Config{}, tls.VersionTLS13)
		c := r.dial("").(*tls.Conn)
		io.WriteString(c.NetConn(), badRecord)
		if _, err := c.Read(make([]byte, 1)); !strings.Contains(fmt.Sprint(err), "bad record MAC") {
			t.Errorf("the client has got %v, want an alert", err)
		}
		time.Sleep(10 * time.Second)
		r.expectCloses(1)
		if err := <-r.closed; !strings.Contains(fmt.Sprint(err), "bad record MAC") {
			t.Errorf("OnClose got %v", err)
		}
	})
}

func TestCloseNotify(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := start(t, &server.Server{}, ringtail.Config{}, tls.VersionTLS12)
		r.expectAlert(r.dial("quit\n"))
	})
}

// expectAlert looks below TLS 1.2, because crypto/tls reports a missing close_notify as an ordinary
// EOF.
func (r *rig) expectAlert(c net.Conn) {
	r.Helper()
	const alert = 21
	if rest, _ := io.ReadAll(c.(*tls.Conn).NetConn()); len(rest) == 0 || rest[0] != alert {
		r.Errorf("the last bytes are %x", rest)
	}
}

// Stalled handshakes hold up no other handshake, and end after ten seconds, or at a stop.
func TestStalledHandshakes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := start(t, &server.Server{}, ringtail.Config{}, tls.VersionTLS13)
		begin := time.Now()
		stalled := r.stall(100, partOfHello)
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
		r.stall(100, partOfHello)
		begin = time.Now()
		if err := r.stop(); err != nil || time.Since(begin) > time.Second {
			t.Errorf("Serve has returned %v after %v", err, time.Since(begin))
		}
		r.expectCloses(1)
	})
}

// stall returns connections that have sent the beginning of a handshake.
func (r *rig) stall(count int, text string) (conns []net.Conn) {
	for range count {
		c := r.dialTCP()
		io.WriteString(c, text)
		conns = append(conns, c)
	}
	synctest.Wait()
	return conns
}

func TestFailedHandshakeGetsItsAlert(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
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

func TestIdleTimeoutSparesAHandshake(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := start(t, &server.Server{IdleTimeout: time.Second}, ringtail.Config{}, tls.VersionTLS13)
		raw := r.dialTCP()
		time.Sleep(9 * time.Second)
		r.expect(tls.Client(raw, r.tls), "hello\n")
	})
}

// The letters look like the header of a long record, whose rest would never arrive.
func TestPlaintextOnATLSPortFailsAtOnce(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := start(t, &server.Server{}, ringtail.Config{}, tls.VersionTLS13)
		begin := time.Now()
		r.expectLast(r.stall(1, "GET /")[0], "")
		if got := time.Since(begin); got > time.Second {
			t.Errorf("the connection was closed after %v", got)
		}
	})
}
