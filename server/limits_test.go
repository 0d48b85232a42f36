package server_test

import (
	"bufio"
	"context"
	"errors"
	"io"
	"net"
	"os"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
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

func TestOldestStalledHolderIsClosed(t *testing.T) {
	forEachVersion(t, func(t *testing.T, version uint16) {
		r := start(t, &server.Server{MaxBufferedBytes: 1 << 20, MaxRequestBytes: 2 * longSize}, ringtail.Config{}, version)
		var parked []net.Conn
		for _, size := range []int{1, longSize, longSize, longSize, longSize, longSize} {
			parked = append(parked, r.dial(longRequest[:size]))
			time.Sleep(10 * time.Second)
		}
		r.expectCloses(0)

		// A response that cannot fit closes nobody else.
		r.dial("big 1100000\n")
		time.Sleep(time.Second)
		r.expectCloses(1)
		r.expectClose(syscall.ENOBUFS)

		begin := time.Now()
		r.expect(r.dial(longRequest+"\necho a\n"), "a\n")
		if got := time.Since(begin); got > time.Second {
			t.Errorf("the healthy client has waited for %v", got)
		}
		for _, c := range parked[1:3] {
			r.expectLast(c, "")
			r.expectClose(syscall.ENOBUFS)
		}
		for _, c := range append(parked[3:], parked[0]) { // the first one holds nothing that counts
			io.WriteString(c, "\necho b\n")
			r.expect(c, "b\n")
		}
		r.expectLog("has stalled", 1)
	})
}

// A core's share is the limit divided by the cores.
func TestCoresShareMaxBufferedBytes(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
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
	inVirtualTime(t, func(t *testing.T) {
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

func TestProgressWithoutResponses(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := start(t, &server.Server{IdleTimeout: time.Minute}, ringtail.Config{}, 0)
		c := r.dial("")
		for range 5 {
			time.Sleep(50 * time.Second)
			io.WriteString(c, "unknown\n")
		}
		r.expectCloses(0)
	})
}

// The input of Go counts as a long request, and waiting for it makes nobody stalled or idle.
func TestLongRequestsWaitForTheService(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := start(t, &server.Server{MaxBufferedBytes: 1 << 20, MaxRequestBytes: 2 * longSize, IdleTimeout: time.Minute}, ringtail.Config{}, 0)
		var holders []net.Conn
		for range 5 {
			holders = append(holders, r.dial("hang "+longRequest+"\n"))
			time.Sleep(time.Second)
		}
		waiting := r.dial(longRequest + "\nquit\n")
		time.Sleep(10 * time.Minute)
		r.expectCloses(0)
		split := r.dial("echo sh")
		synctest.Wait()
		io.WriteString(split, "ort\n")
		r.expect(split, "short\n")
		reset(holders[0])
		reset(holders[1])
		r.expectLast(waiting, "")
	})
}

// A client with short responses is served while long responses keep new clients waiting.
func TestShortResponsesUseTheReserve(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newCrowd(t, 1, 1, 0)
		c := w.dial("echo a\n")
		w.expect(c, "a\n")
		for range 13 {
			w.dial("big 60000\n")
			synctest.Wait()
		}
		begin := time.Now()
		io.WriteString(c, "echo b\n")
		w.expect(c, "b\n")
		w.expectCloses(0)
		w.dial("")
		if got := time.Since(begin); got < 3*time.Second || got > 4*time.Second {
			t.Errorf("the new client has waited for %v", got)
		}
		w.expectLog("waiting for memory", 1)
	})
}

// TCP would otherwise keep the unsent bytes for many minutes.
func TestClosingAClientThatDoesNotReadFreesTCP(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := start(t, &server.Server{IdleTimeout: time.Second}, ringtail.Config{}, 0)
		r.dial("stream 30000000\n")
		r.expectClose(os.ErrDeadlineExceeded)
		time.Sleep(time.Second)
		if n := r.host.Counters().Memory; n > 0 {
			t.Errorf("TCP holds %d bytes", n)
		}
	})
}

// The function of Go still runs if a Write has closed the connection, so that it can clean up.
func TestGoAfterAFailedWrite(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := start(t, &server.Server{MaxBufferedBytes: 4096, Handler: func(c *server.Conn, in []byte) (int, error) {
			c.Go(func(ctx context.Context, _ io.Writer) error { <-ctx.Done(); return nil })
			for _, size := range []int{5000, 1} { // the second write would fit
				if _, err := c.Write(pattern(size)); !errors.Is(err, syscall.ENOBUFS) {
					t.Errorf("a Write of %d bytes has returned %v", size, err)
				}
			}
			return len(in), nil
		}}, ringtail.Config{}, 0)
		r.dial("a")
		r.expectClose(syscall.ENOBUFS)
	})
}

// A job keeps only the memory of its own request, however long the other requests are.
func TestLongPollsLeaveRoomForUploads(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newCrowd(t, 1, 1, 0)
		uploader := w.dial("")
		for i := 0; i < 30 && !t.Failed(); i++ {
			io.WriteString(uploader, longRequest+"\necho a\n")
			w.expect(uploader, "a\n")
			w.dial("hang " + longRequest[:5000] + "\n")
		}
	})
}

// A client may read a response before it sends the rest of its next request. It is not stalled
// meanwhile, so a write that needs its memory fails instead.
func TestReaderWithAnIncompleteRequestIsNotStalled(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		cfg := ringtail.Config{Faults: "rate=48kbit"}
		s := &server.Server{MaxBufferedBytes: 1 << 20, Options: []api.Option{api.WriteBuffer(4 << 10)}}
		r := start(t, s, cfg, 0)
		other := r.dial("")
		reader := r.dial("big 30000\necho ")
		time.AfterFunc(5*time.Second, func() { io.WriteString(other, "big 1040000\n") })
		r.expect(reader, string(pattern(30_000)))
		r.expectReset(other)
		io.WriteString(reader, "a\n")
		r.expect(reader, "a\n")
	})
}

func TestLargeWriteGetsTheMemoryOfStalledClients(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newCrowd(t, 1, 1, 0)
		w.dial("a bystander")
		time.Sleep(time.Minute)
		for range 6 {
			w.dial("big 100000\n")
		}
		time.Sleep(time.Minute)
		w.expect(w.dial("big 500000\n"), string(pattern(500_000)))
		synctest.Wait()
		w.expectCloses(2)
	})
}

func TestLongRequestsLeaveRoomForResponses(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, &server.Server{MaxBufferedBytes: 2 << 20}, ringtail.Config{Faults: "delay=5ms"}, 0)
		var clients sync.WaitGroup
		for range 8 {
			c := r.dial("")
			clients.Go(func() {
				io.WriteString(c, "big "+strings.Repeat("0", 600_000)+"2\n")
				r.expect(c, "\x00\x01")
			})
		}
		clients.Wait()
	})
}

// The two responses together are larger than the limit, but most of the first one has been sent.
func TestSentBytesDoNotCount(t *testing.T) {
	forEachVersion(t, func(t *testing.T, version uint16) {
		const size, read = 900_000, 750_000
		w := newCrowd(t, 1, 1, version)
		want := string(pattern(size))
		first := w.dial("big 900000\n")
		w.expect(first, want[:read])
		w.expect(w.dial("big 700000\n"), want[:700_000])
		w.expect(first, want[read:])
		w.expectCloses(0)
	})
}

// With TLS, few bytes of two pieces are left after the first push.
func TestPanicKeepsTheEarlierPieces(t *testing.T) {
	forEachVersion(t, func(t *testing.T, version uint16) {
		r := start(t, &server.Server{}, ringtail.Config{}, version)
		r.expectLast(r.dial("big 66000\npanic\n"), string(pattern(66_000)))
	})
}

// Writes of any size arrive in order, and a panic discards only the pieces of its own call.
func TestPiecesOfResponses(t *testing.T) {
	forEachVersion(t, func(t *testing.T, version uint16) {
		want := pattern(400_000)
		r := start(t, &server.Server{Handler: func(c *server.Conn, in []byte) (int, error) {
			for part := range slices.Chunk(want, 1<<(in[0]-'a')+1) {
				c.Write(part)
			}
			c.CoreMemory() // checks the accounts
			if len(in) == 1 {
				panic("after a long write")
			}
			return 1, nil
		}}, ringtail.Config{}, version)
		r.expectLast(r.dial("hmpqth"), strings.Repeat(string(want), 5))
	})
}
