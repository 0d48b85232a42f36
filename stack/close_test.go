package stack

import (
	"errors"
	"io"
	"net"
	"regexp"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack/internal/loop"
)

// nameOp returns an op of kind KindName that increments done when it completes.
func nameOp(s api.Socket, done *atomic.Int64) *api.Op {
	op := api.NewOp()
	op.Kind, op.Sock = api.KindName, s
	op.Done = func(*api.Op) { done.Add(1) }
	return op
}

// Close executes all posted ops. A turn executes a bounded number, and no later turn follows
// on a closed host.
func TestCloseEndsAllThatWasPosted(t *testing.T) {
	h, err := New(Config{})
	if err != nil {
		t.Fatal(err)
	}
	s := socketOf(t, h, api.UDP4)
	var done atomic.Int64
	const posted = 100 * loop.MaxTasks
	h.own.loop.Lock() // so that posting is all that Submit does
	for range posted {
		h.Submit(nameOp(s, &done))
	}
	h.own.loop.Unlock()
	h.Close()
	if n := done.Load(); n != posted {
		t.Errorf("%d of %d ops are complete after Close", n, posted)
	}
}

// An op that is posted during Close completes, whether the host still executes it or not.
func TestPostRacesWithClose(t *testing.T) {
	for range testenv.Size(5, 50, 50) {
		h, err := New(Config{})
		if err != nil {
			t.Fatal(err)
		}
		s := socketOf(t, h, api.UDP4)
		var done atomic.Int64
		var posted sync.WaitGroup
		const posters, each = 8, 500
		for range posters {
			posted.Go(func() {
				for range each {
					h.Submit(nameOp(s, &done))
				}
			})
		}
		if err := h.Close(); err != nil && !errors.Is(err, net.ErrClosed) {
			t.Fatal(err)
		}
		posted.Wait()
		// The last poster may have left its op to a goroutine that is still in a turn.
		testenv.WaitUntil(t, "all ops are complete", func() bool { return done.Load() == posters*each })
	}
}

// A simulation may drive a host that its program has closed, because a frame has arrived for it.
func TestDriveClosedHost(t *testing.T) {
	w := newWorld(t, 1)
	h := w.open(Config{}, Interface{})
	h.Close()
	ended := make(chan bool, 1)
	go func() {
		_, more := h.Drive()
		ended <- more
	}()
	select {
	case more := <-ended:
		if more {
			t.Error("a closed host has a timer")
		}
	case <-time.After(testenv.Patience):
		t.Fatal("Drive does not return")
	}
}

// idleClients returns a server on dev with n connections, and a pending read on each of their clients.
func idleClients(t *testing.T, cfg Config, dev, far hal.Device, n int) (server, client *Host, reads []flight) {
	t.Helper()
	server, client = host(t, cfg, "server", dev, "10.0.0.1/24", "fd00::1/64"), host(t, Config{}, "client", far, "10.0.0.2/24", "fd00::2/64")
	ready(t, server, client)
	l := listen(t, server, api.TCP, "[::]:80")
	for _, to := range []string{"10.0.0.1:80", "[fd00::1]:80"} {
		dialed, _ := connectMany(t, client, server, l, to, n/2)
		for _, s := range dialed {
			reads = append(reads, submit(client, api.Request{Kind: api.KindRead, Sock: s, Bufs: [][]byte{{0}}}))
		}
	}
	time.Sleep(time.Minute) // virtual: the host has sent its announcements
	return server, client, reads
}

// mustAllRead checks that each read has ended with want, which may be io.EOF.
func mustAllRead(t *testing.T, reads []flight, want error) {
	t.Helper()
	synctest.Wait()
	missed := 0
	for _, read := range reads {
		if len(read.done) == 0 {
			missed++
		} else if r := <-read.done; !errors.Is(r.Err, want) && !(r.EOF && want == io.EOF) {
			missed++
		}
	}
	if missed > 0 {
		t.Errorf("%d of %d clients have not read %v", missed, len(reads), want)
	}
}

// Every peer gets its FIN, or the reset of an abort, wherever that has to wait.
func TestCloseReachesAllPeers(t *testing.T) {
	t.Run("EOF", func(t *testing.T) { testCloseReachesAllPeers(t, io.EOF) })
	t.Run("reset", func(t *testing.T) { testCloseReachesAllPeers(t, syscall.ECONNRESET) })
}

func testCloseReachesAllPeers(t *testing.T, want error) {
	for name, c := range map[string]struct {
		cores, queues int
		waitsFor      string
	}{
		"full device":                {1, 1, "room"},
		"full device, several cores": {4, 4, "room"},
		"full device, shared queue":  {4, 1, "room"},
		"inside the device":          {1, 1, "delay"},
		"unresolved neighbor":        {1, 1, "neighbor"},
	} {
		t.Run(name, func(t *testing.T) {
			forEachTCP(t, func(t *testing.T, cfg Config) {
				synctest.Test(t, func(t *testing.T) {
					near, far, err := loopback.Pair(loopback.Config{Queues: c.queues})
					if err != nil {
						t.Fatal(err)
					}
					full := &stuck{Device: near}
					var dev hal.Device = full
					if c.waitsFor != "room" {
						dev = wrap.Inject(near, wrap.InjectOptions{Faults: wrap.Faults{Delay: time.Millisecond}})
					}
					cfg.Cores, cfg.Limits.Backlog = c.cores, 1<<10
					server, _, reads := idleClients(t, cfg, dev, far, 40)
					switch c.waitsFor {
					case "room":
						full.is.Store(true)
						time.AfterFunc(time.Second, func() { full.is.Store(false) })
					case "neighbor":
						server.own.do(func() { server.own.st.ClearNeighbors(server.own.links[0].id, iphdr.EtherIPv4) })
					}
					if want != io.EOF {
						server.aborts.Store(true)
					}
					if err := server.Close(); err != nil {
						t.Error(err)
					}
					mustAllRead(t, reads, want)
				})
			})
		})
	}
}

// If the device takes nothing, Close ends nevertheless and counts the resets. Calls fail while it waits.
func TestCloseCountsUnsentResets(t *testing.T) {
	forEachTCP(t, func(t *testing.T, cfg Config) {
		synctest.Test(t, func(t *testing.T) {
			near, far, err := loopback.Pair(loopback.Config{})
			if err != nil {
				t.Fatal(err)
			}
			dev := &stuck{Device: near}
			server, client, _ := idleClients(t, cfg, dev, far, 10)
			drained := startDrain(t, t.Context(), server)
			server.aborts.Store(true)
			dev.is.Store(true)
			closed := make(chan error)
			go func() { closed <- server.Close() }()
			synctest.Wait()
			if r := call(t, server, api.Request{Kind: api.KindSocket, Network: api.UDP}); r.Err != net.ErrClosed {
				t.Errorf("a new socket during Close: %v", r.Err)
			}
			for range 20 {
				connectTo(client, socketOf(t, client, api.TCP), "10.0.0.1:80") // the SYNs get no resets, which would count
			}
			// The count includes a few probes of the neighbor.
			if err := <-closed; err == nil || !regexp.MustCompile(`\(1\d discarded\)`).MatchString(err.Error()) {
				t.Errorf("Close: %v", err)
			}
			if err := <-drained; !errors.Is(err, net.ErrClosed) {
				t.Errorf("Drain: %v", err)
			}
		})
	})
}
