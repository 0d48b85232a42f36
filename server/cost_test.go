package server_test

import (
	"io"
	"net"
	"net/netip"
	"runtime"
	"runtime/metrics"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/server"
)

// dialWithoutChecks starts s on a host without Config.Strict, which allocates.
func dialWithoutChecks(t *testing.T, s *server.Server) net.Conn {
	if testenv.Race {
		t.Skip("the race detector allocates")
	}
	r := &rig{T: t, result: make(chan error, 1)}
	host, err := ringtail.Open(ringtail.Config{HAL: "loopback:allocations", Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { host.Close() })
	r.host, r.client, r.ip = host, host, netip.MustParseAddr("10.0.0.1")
	r.listen(s, 0)
	r.serve(s)
	return r.dialTCP()
}

func TestWakeAllocatesNothing(t *testing.T) {
	opened := make(chan *server.Conn, 1)
	c := dialWithoutChecks(t, &server.Server{
		Handler: lines,
		OnOpen: func(c *server.Conn) error {
			opened <- c
			return nil
		},
		OnWake: func(c *server.Conn, _ bool) error {
			_, err := c.Write(longResponse[7:8])
			return err
		},
	})
	served, got := <-opened, make([]byte, 1)
	if n := testing.AllocsPerRun(1000, func() {
		served.Wake()
		c.Read(got)
	}); n > 0 || got[0] != 7 {
		t.Errorf("a wake allocates %v times, and the message is %v", n, got)
	}
}

func TestRequestAllocatesNothing(t *testing.T) {
	c := dialWithoutChecks(t, &server.Server{Handler: lines})
	// The second request is split, so that it passes through a buffer.
	first, second, response := []byte("echo a\necho"), []byte(" b\n"), make([]byte, 2)
	if n := testing.AllocsPerRun(1000, func() {
		c.Write(first)
		io.ReadFull(c, response)
		c.Write(second)
		io.ReadFull(c, response)
	}); n > 0 || string(response) != "b\n" {
		t.Errorf("two requests allocate %v times, and the response is %q", n, response)
	}
}

// A graceful close waits for the client's close without a goroutine.
func TestCloseStartsNoGoroutine(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := start(t, &server.Server{}, ringtail.Config{}, 0)
		created := func() uint64 {
			sample := []metrics.Sample{{Name: "/sched/goroutines-created:goroutines"}}
			metrics.Read(sample)
			return sample[0].Value.Uint64()
		}
		const count = 100
		before := created()
		for range count {
			r.expectLast(r.dial("echo a\nquit\n"), "a\n")
			r.expectClose(nil)
		}
		if n := created() - before; n >= count/2 {
			t.Errorf("%d goroutines were started for %d connections", n, count)
		}
	})
}

// The limit would not suffice if the connections kept their buffers.
func TestIdleConnectionHasNoBufferOrGoroutine(t *testing.T) {
	forEachVersion(t, func(t *testing.T, version uint16) {
		r := start(t, &server.Server{MaxBufferedBytes: 16 << 10}, ringtail.Config{}, version)
		r.dial("")
		synctest.Wait()
		before := runtime.NumGoroutine()
		for range 50 {
			r.expect(r.dial("echo a\nstream 3\n"), "a\n\x00\x01\x02")
		}
		synctest.Wait()
		if now := runtime.NumGoroutine(); now > before+5 {
			t.Errorf("%d goroutines, and %d before the connections", now, before)
		}
		r.expectCloses(0)
	})
}

func TestIdleConnectionHasNoOp(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const count = 200
		var pending atomic.Int64
		r := start(t, &server.Server{Handler: func(c *server.Conn, in []byte) (int, error) {
			pending.Store(int64(c.QueueStats().Pending))
			return lines(c, in)
		}}, ringtail.Config{}, 0)
		for range count {
			r.expect(r.dial("echo a\n"), "a\n")
		}
		if hasOps := pending.Load() >= count; hasOps != strings.HasSuffix(t.Name(), onlyQueues) {
			t.Errorf("%d operations are pending", pending.Load())
		}
	})
}

func TestFINTravelsWithTheLastResponse(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, &server.Server{}, ringtail.Config{}, 0)
		c := r.dial("")
		segmentsFor := func(request, response string) uint64 {
			time.Sleep(time.Second)
			before := r.host.Counters().TCP.SegmentsOut
			io.WriteString(c, request)
			r.expect(c, response)
			synctest.Wait()
			return r.host.Counters().TCP.SegmentsOut - before
		}
		if usual, last := segmentsFor("echo a\n", "a\n"), segmentsFor("refuse\n", "no\n"); last != usual {
			t.Errorf("the last response takes %d segments, and another one %d", last, usual)
		}
		r.expectClose(errRefused) // although the client never closes
		r.expectLast(c, "")
	})
}
