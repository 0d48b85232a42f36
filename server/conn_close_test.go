package server_test

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"os"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/server"
)

// The server's TCP takes all of a response of tailSize bytes at once, and the client's TCP takes
// only a small part.
const tailSize = 200_000

var (
	tailConfig = ringtail.Config{ReadBuffer: 8 << 10, WriteBuffer: 1 << 20}
	tail       = string(pattern(tailSize))
)

// dialSlow is dial for a client whose receive buffer does not grow.
func (r *rig) dialSlow(text string) net.Conn {
	c := r.dial("")
	raw := c
	if secure, ok := c.(*tls.Conn); ok {
		raw = secure.NetConn()
	}
	raw.(*api.Conn).SetReadBuffer(tailConfig.ReadBuffer)
	io.WriteString(c, text)
	synctest.Wait()
	return c
}

// readTail takes 40 seconds for the response, and sends a heartbeat every other second.
func (r *rig) readTail(c net.Conn) {
	r.Helper()
	const step = tailSize / 20
	for at := 0; at < tailSize && !r.Failed(); at += step {
		time.Sleep(2 * time.Second)
		io.WriteString(c, "ping\n")
		r.expect(c, tail[at:at+step])
	}
	r.expectLast(c, "")
}

// forEachWriter runs a test with the requests for a response of Write and for one of Conn.Go.
func forEachWriter(t *testing.T, test func(t *testing.T, version uint16, request string)) {
	for _, verb := range []string{"big", "stream"} {
		t.Run(verb, func(t *testing.T) {
			forEachVersion(t, func(t *testing.T, version uint16) { test(t, version, verb+" 200000\n") })
		})
	}
}

func TestSlowClientGetsTheLastResponse(t *testing.T) {
	forEachWriter(t, func(t *testing.T, version uint16, request string) {
		r := start(t, &server.Server{IdleTimeout: 10 * time.Second, StopTimeout: time.Minute}, tailConfig, version)
		r.readTail(r.dialSlow(request + "quit\n"))
		r.expectClose(nil)

		c := r.dialSlow(request)
		var client sync.WaitGroup
		client.Go(func() { r.readTail(c) })
		if err := r.stop(); err != nil {
			t.Error(err)
		}
		client.Wait()
		r.expectClose(nil)
	})
}

// Many clients reset a connection once they have the last response. That is an error only if a part of
// the response has not arrived.
func TestResetAfterTheLastResponse(t *testing.T) {
	forEachVersion(t, func(t *testing.T, version uint16) {
		r := start(t, &server.Server{}, tailConfig, version)
		for size, want := range map[int]error{tailSize: nil, tailSize / 2: syscall.ECONNRESET} {
			c := r.dialSlow("big 200000\nquit\n")
			time.Sleep(2 * time.Second) // a sweep finds that the response is still on its way
			r.expect(c, tail[:size])
			time.Sleep(300 * time.Millisecond) // for a delayed ACK
			reset(c)
			r.expectClose(want)
		}
	})
}

func TestSlowClientOnBothTCPs(t *testing.T) {
	onBothTCPs(t, func(t *testing.T, cfg ringtail.Config) {
		cfg.ReadBuffer, cfg.WriteBuffer = tailConfig.ReadBuffer, tailConfig.WriteBuffer
		r := start(t, &server.Server{}, cfg, 0)
		r.readTail(r.dialSlow("big 200000\nquit\n"))
		r.expectClose(nil)
	})
}

// The FIN follows the last piece, and waits for no sweep, however full the send buffer is.
func TestFINFollowsTheLastByte(t *testing.T) {
	handler := func(c *server.Conn, in []byte) (int, error) {
		c.Write(pattern(number(in)))
		return len(in), io.EOF
	}
	for _, buffer := range []int{8 << 10, 1 << 20} {
		forEachVersion(t, func(t *testing.T, version uint16) {
			s := &server.Server{Handler: handler, Options: []api.Option{api.WriteBuffer(buffer)}}
			r := start(t, s, ringtail.Config{Faults: "delay=1ms"}, version)
			for _, size := range []int{0, 8 << 10, 16 << 10, 20_000, 64 << 10, 200_000} {
				c := r.dial(strconv.Itoa(size))
				r.expect(c, string(pattern(size)))
				c.SetDeadline(time.Now().Add(100 * time.Millisecond))
				r.expectLast(c, "")
			}
		})
	}
}

// Heartbeats do not keep a client that does not read.
func TestIdleTimeoutResetsAnUndeliveredResponse(t *testing.T) {
	forEachWriter(t, func(t *testing.T, version uint16, request string) {
		r := start(t, &server.Server{IdleTimeout: time.Minute}, tailConfig, version)
		serving, ending := r.dialSlow(request), r.dialSlow(request+"quit\n")
		for range 11 {
			time.Sleep(5 * time.Second)
			io.WriteString(ending, "ping\n")
		}
		r.expectCloses(0)
		time.Sleep(35 * time.Second)
		r.expectCloses(2)
		for _, c := range []net.Conn{serving, ending} {
			r.expectClose(os.ErrDeadlineExceeded)
			r.expectReset(c)
		}
	})
}

// IdleTimeout is shorter than the time between two sweeps for stalled clients.
func TestDeliveredResponseIsNotIdle(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := start(t, &server.Server{IdleTimeout: 500 * time.Millisecond}, ringtail.Config{}, 0)
		c := r.dial("echo a\nquit\n")
		r.expectClose(nil)
		r.expectLast(c, "a\n")
	})
}

func TestStopTimeoutResetsUnfinishedResponses(t *testing.T) {
	forEachWriter(t, func(t *testing.T, version uint16, request string) {
		r := start(t, &server.Server{}, tailConfig, version)
		c := r.dialSlow(request)
		if err := r.stop(); !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("Serve has returned %v", err)
		}
		r.expectClose(os.ErrDeadlineExceeded)
		r.expectReset(c)
	})
}

func TestStopTimeoutResetsAStreamBetweenWrites(t *testing.T) {
	test := func(t *testing.T, cfg ringtail.Config, version uint16) {
		r := start(t, &server.Server{StopTimeout: time.Millisecond}, cfg, version)
		c := r.dial("echo a\nhang\n")
		r.expect(c, "a\n")
		r.stop()
		r.expectClose(os.ErrDeadlineExceeded)
		r.expectReset(c)
	}
	forEachVersion(t, func(t *testing.T, version uint16) { test(t, ringtail.Config{}, version) })
	if runtime.GOOS == "linux" {
		t.Run("kernel", func(t *testing.T) { test(t, ringtail.Config{HAL: "kernel:"}, 0) })
	}
}

// The last call of OnWake waits for memory, which slow clients hold.
func TestStopTimeoutResetsAWaitingFarewell(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newCrowd(t, 1, 1, 0)
		member := w.dial("join\nbig 5000\n")
		w.expect(member, string(pattern(5000)))
		var reader sync.WaitGroup
		c := w.dial("big 1000000\n")
		reader.Go(func() {
			for err := error(nil); err == nil; time.Sleep(time.Second) {
				_, err = io.CopyN(io.Discard, c, 10_000)
			}
		})
		time.Sleep(time.Second)
		w.stop()
		w.expectReset(member)
		if n := w.host.Counters().Server.Waiting; n != 0 {
			t.Errorf("%d are waiting after the stop", n)
		}
		reader.Wait()
	})
}

// The client never acknowledges the FIN, nor the close_notify of TLS.
func TestVanishedClientDoesNotFailAStop(t *testing.T) {
	forEachVersion(t, func(t *testing.T, version uint16) {
		r := start(t, &server.Server{}, ringtail.Config{Faults: "delay=1ms"}, version)
		r.dial("")
		time.Sleep(time.Second)
		if err := r.client.SetFaults("drop=100%"); err != nil {
			t.Fatal(err)
		}
		if err := r.stop(); err != nil {
			t.Error(err)
		}
	})
}

func TestResponseBeyondTheLimitEndsWithAReset(t *testing.T) {
	forEachVersion(t, func(t *testing.T, version uint16) {
		r := start(t, &server.Server{MaxBufferedBytes: 1 << 20}, ringtail.Config{}, version)
		r.expectReset(r.dial("echo header\nbig 2000000\n"))
		r.expectClose(syscall.ENOBUFS)
	})
}

func TestStalledResponseEndsWithAReset(t *testing.T) {
	forEachVersion(t, func(t *testing.T, version uint16) {
		w := newCrowd(t, 1, 1, version)
		stalled := w.dial("big 900000\n")
		synctest.Wait()
		w.dial("")
		w.expectClose(syscall.ENOBUFS)
		w.expectReset(stalled)
	})
}

func TestOnCloseGetsWhatHasCutOffTheLastResponse(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := start(t, &server.Server{IdleTimeout: 10 * time.Second}, tailConfig, 0)
		r.dialSlow("big 200000\nrefuse\n")
		if err := <-r.closed; !errors.Is(err, errRefused) || !errors.Is(err, os.ErrDeadlineExceeded) {
			t.Errorf("OnClose got %v", err)
		}

		c := r.dialSlow("big 200000\nquit\n")
		time.Sleep(2 * time.Second)
		reset(c)
		r.expectClose(syscall.ECONNRESET)

		c = r.dialSlow("big 200000\nquit\n")
		time.Sleep(2500 * time.Millisecond) // between two sweeps
		r.expect(c, tail)
		time.Sleep(100 * time.Millisecond) // for the last ACK
		reset(c)
		r.expectClose(nil)

		c = r.dial("echo a\nquit\n")
		r.expect(c, "a\n")
		reset(c)
		r.expectClose(nil)

		r.dialSlow("big 200000\nquit\n") // io.EOF is no error, so the timeout is the only one
		if err := <-r.closed; !errors.Is(err, os.ErrDeadlineExceeded) || !strings.HasPrefix(err.Error(), "server: the connection was idle") {
			t.Errorf("OnClose got %v", err)
		}
	})
}

// No EOF overtakes the reset, although the function returns an error after its call of Abort.
func TestAbortBeforeAnError(t *testing.T) {
	giveUp := func(c *server.Conn, w io.Writer) error {
		io.WriteString(w, "a part")
		c.Abort(errRefused)
		return errRefused
	}
	handler := func(c *server.Conn, in []byte) (int, error) {
		if strings.HasPrefix(string(in), "go") {
			c.Go(func(_ context.Context, w io.Writer) error { return giveUp(c, w) })
			return len(in), nil
		}
		return len(in), giveUp(c, c)
	}
	forEachVersion(t, func(t *testing.T, version uint16) {
		r := start(t, &server.Server{Handler: handler}, ringtail.Config{}, version)
		for _, request := range []string{"handler", "go"} {
			r.expectReset(r.dial(request))
			if err := <-r.closed; err != errRefused {
				t.Errorf("%s: OnClose got %v", request, err)
			}
		}
	})
}

func TestAbortThatCutsNothingOffKeepsTheError(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		handler := func(c *server.Conn, in []byte) (int, error) {
			c.Abort(nil)
			return len(in), errRefused
		}
		r := start(t, &server.Server{Handler: handler}, ringtail.Config{}, 0)
		r.dial("a")
		if err := <-r.closed; err != errRefused {
			t.Errorf("OnClose got %v", err)
		}
	})
}

// crypto/tls cannot write after a bad record, so the rest of the response is lost.
func TestBadRecordResetsAResponse(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := start(t, &server.Server{}, ringtail.Config{}, tls.VersionTLS13)
		c := r.dial("slow a\n")
		r.expect(c, "slow:")
		raw := c.(*tls.Conn).NetConn()
		io.WriteString(raw, badRecord)
		r.expectReset(raw)
	})
}

func TestPanicInGoResetsABegunResponse(t *testing.T) {
	panics := func() { panic("in Go") }
	for name, test := range map[string]struct {
		header, body string
		result       error // of the handler
		fail         func()
	}{
		"body":          {"", "body", nil, panics},
		"header":        {"header", "", nil, panics},
		"last response": {"header", "body", io.EOF, panics},
		"Goexit":        {"", "body", nil, runtime.Goexit},
	} {
		handler := func(c *server.Conn, in []byte) (int, error) {
			io.WriteString(c, test.header)
			c.Go(func(_ context.Context, w io.Writer) error {
				io.WriteString(w, test.body)
				time.Sleep(time.Second)
				test.fail()
				return nil
			})
			return len(in), test.result
		}
		t.Run(name, func(t *testing.T) {
			forEachVersion(t, func(t *testing.T, version uint16) {
				r := start(t, &server.Server{Handler: handler}, ringtail.Config{}, version)
				c := r.dial("a")
				r.expect(c, test.header+test.body)
				r.expectReset(c)
				if err := <-r.closed; err == nil {
					t.Error("OnClose got no error")
				}
			})
		})
	}
}
