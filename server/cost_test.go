package server_test

import (
	"io"
	"net/netip"
	"runtime"
	"runtime/metrics"
	"testing"
	"testing/synctest"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/server"
)

func TestRequestAllocatesNothing(t *testing.T) {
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
	s := &server.Server{Handler: lines}
	r.listen(s, 0)
	r.serve(s)
	c := r.dialTCP()
	defer c.Close()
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
