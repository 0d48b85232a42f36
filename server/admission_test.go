package server_test

import (
	"io"
	"net"
	"net/http/httptest"
	"slices"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/debug"
	"github.com/ringtail-net/ringtail/server"
)

// upload sends a text in the background, because the write waits for the server's memory.
func (w *crowd) upload(text string) net.Conn {
	c := w.dial("")
	go io.WriteString(c, text)
	time.Sleep(time.Second)
	return c
}

// fillPool starts requests that never end, so many that the last one waits.
func (w *crowd) fillPool() {
	for range longFit {
		w.upload("hang " + longRequest + "\n")
		if w.host.Counters().Server.Waiting > 0 {
			return
		}
	}
	w.Fatal("no upload waits")
}

// Uploads wait for their pool, of which the clients that pause hold nothing.
func TestBystandersAreNotClosed(t *testing.T) {
	forEachVersion(t, func(t *testing.T, version uint16) {
		w := newCrowd(t, 1, 1, version)
		short, medium := w.dial("echo a"), w.dial(mediumRequest)
		w.fillPool()
		player := w.dial("stream 100000\n")
		time.Sleep(time.Minute)
		w.expectCloses(0)
		io.WriteString(short, "\n")
		w.expect(short, "a\n")
		io.WriteString(medium, "\necho b\n")
		w.expect(medium, "b\n")
		w.expect(player, string(longResponse))
	})
}

func TestMediumRequestPassesUploads(t *testing.T) {
	forEachVersion(t, func(t *testing.T, version uint16) {
		w := newCrowd(t, 1, 1, version)
		w.fillPool()
		text := longRequest[:28<<10-len("echo \n")] + "\n"
		w.expect(w.dial("echo "+text), text)
	})
}

// These clients hold the pool only through the requests that their jobs keep.
func TestStalledJobsGiveUpTheirRequests(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newCrowd(t, 1, 1, 0)
		for range longFit {
			w.upload("slow " + longRequest + "\n")
		}
		c := w.upload(longRequest + "\necho a\n")
		c.SetDeadline(time.Now().Add(time.Minute))
		w.expect(c, "a\n")
	})
}

// The stalled requests want a quarter more than the 32 MiB that limits.md allows them.
func TestStalledMediumRequestsHaveABound(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var peak atomic.Int64
		s := &server.Server{MaxBufferedBytes: 1 << 20, MaxRequestBytes: longSize}
		s.Handler = func(c *server.Conn, in []byte) (int, error) {
			peak.Store(max(peak.Load(), int64(c.MediumMemory())))
			if in[0] == 'e' {
				if _, lastRead := c.CoreMemory(); lastRead > 8<<10 {
					t.Errorf("a connection holds %d bytes outside of all bounds", lastRead)
				}
			}
			return lines(c, in)
		}
		r := start(t, s, ringtail.Config{}, 0)
		for range 1280 {
			r.dial(mediumRequest)
		}
		c := r.dial("echo " + mediumRequest + "\n")
		c.SetDeadline(time.Now().Add(10 * time.Second))
		r.expect(c, mediumRequest+"\n")
		if got := peak.Load(); got < 31<<20 || got > 32<<20 {
			t.Errorf("the requests took up to %d bytes", got)
		}
	})
}

func TestStalledMediumRequestsGiveUpTheirMemory(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newCrowdWithMediumPool(t, 1, 1, 0, smallMediumPool)
		w.fillPool()
		for range smallMediumPool / (32 << 10) {
			w.dial(mediumRequest)
		}
		synctest.Wait()
		waiting := w.host.Counters().Server.Waiting
		c := w.upload(mediumRequest + "\necho a\n")
		if w.host.Counters().Server.Waiting == waiting {
			t.Fatal("the request has not had to wait")
		}
		c.SetDeadline(time.Now().Add(time.Minute))
		w.expect(c, "a\n")
	})
}

// The waiting upload has no use for the memory of the stalled download, but the write has.
func TestLargeWriteGetsTheMemoryOfSparedClients(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		w := newCrowd(t, 1, 1, 0)
		w.fillPool()
		w.dial("big 60000\n")
		time.Sleep(time.Minute)
		w.expectCloses(0)
		w.expect(w.dial("big 370000\n"), string(pattern(370_000)))
		w.expectClose(syscall.ENOBUFS)
	})
}

// Each request keeps the memory that the next one waits for, until the test aborts it.
func TestOldestAndNewestTakeTurns(t *testing.T) {
	for name, request := range map[string]string{"uploads": "hang " + longRequest + "\n", "downloads": "big 300000\n"} {
		synctest.Test(t, func(t *testing.T) {
			served := make(chan *server.Conn, 10)
			s := &server.Server{MaxBufferedBytes: 1 << 20, MaxRequestBytes: longSize + 100}
			s.Options = []api.Option{api.WriteBuffer(8 << 10)}
			s.Handler = func(c *server.Conn, in []byte) (int, error) {
				n, err := lines(c, in)
				if n > 0 {
					served <- c
				}
				return n, err
			}
			r := start(t, s, ringtail.Config{ReadBuffer: 8 << 10}, 0)
			var clients []net.Conn
			for range 10 {
				clients = append(clients, r.dial(""))
			}
			var waiters []string
			for _, c := range clients {
				go io.WriteString(c, request)
				time.Sleep(100 * time.Millisecond)
				if r.host.Counters().Server.Waiting > len(waiters) {
					waiters = append(waiters, c.LocalAddr().String())
				}
			}
			var holders []*server.Conn
			for len(served) > 0 {
				holders = append(holders, <-served)
			}
			last := len(waiters) - 1
			for i, want := range []int{0, last, 1, last - 1} {
				holders[i].Abort(nil)
				holders = append(holders, <-served)
				if got := slices.Index(waiters, holders[len(holders)-1].RemoteAddr().String()); got != want {
					t.Errorf("%s: turn %d goes to waiter %d, want %d", name, i, got, want)
				}
			}
		})
	}
}

func TestGaugeCountsTheWaiters(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newCrowd(t, 1, 1, 0)
		expectGauge := func(want string) {
			t.Helper()
			page := httptest.NewRecorder()
			debug.Metrics(w.host).ServeHTTP(page, httptest.NewRequest("GET", "/", nil))
			if !strings.Contains(page.Body.String(), "\nringtail_server_waiting "+want+"\n") {
				t.Errorf("%d are waiting, want %s", w.host.Counters().Server.Waiting, want)
			}
		}
		w.fillPool()
		w.upload(longRequest)
		expectGauge("2")
		w.stop()
		expectGauge("0")
	})
}
