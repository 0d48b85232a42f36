package stack

import (
	"net"
	"runtime"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
	"github.com/ringtail-net/ringtail/internal/testutil/echotest"
	"github.com/ringtail-net/ringtail/stack/internal/loop"
)

// busyPolled is scriptedClients for a host with a poller, which yields while the device is empty.
type busyPolled struct{ *scriptedClients }

func (d busyPolled) Queue(int) (hal.RxQueue, hal.TxQueue, error) {
	return d, scriptedTx{d.scriptedClients}, nil
}

func (d busyPolled) Look() (ready bool, again time.Duration) {
	d.do(func() { ready = len(d.ring) > 0 || d.step != nil })
	return ready, 0
}

func (c *scriptedClients) do(f func()) {
	c.mu.Lock()
	defer c.mu.Unlock()
	f()
}

// load returns one of the device's counters.
func (c *scriptedClients) load(counter *int) (n float64) {
	c.do(func() { n = float64(*counter) })
	return n
}

// A scheduledServer is a server on the net API with Go's scheduler and the machine's clock.
type scheduledServer struct {
	scriptedServer
	conns     chan net.Conn // the accepted connections
	responded chan struct{} // each client has a response
}

// newScheduledServer returns a server that has begun to call handle for each of so many clients.
func newScheduledServer(b *testing.B, clients int, handle func(net.Conn)) scheduledServer {
	c := new(scriptedClients)
	cfg := c.config()
	cfg.Interfaces[0].Device = busyPolled{c}
	h := scheduledServer{c.openWith(b, cfg, manual{}), make(chan net.Conn, clients), make(chan struct{}, 1)}
	ln := must(h.lib.Net().Listen("tcp", ":7"))
	go func() {
		for conn, err := ln.Accept(); err == nil; conn, err = ln.Accept() {
			h.conns <- conn
			go handle(conn)
		}
	}()
	c.do(func() {
		c.onResponse = func() {
			if len(c.idle) == clients {
				h.responded <- struct{}{}
			}
		}
		c.dial(clients, 7)
	})
	return h
}

// newEchoServer returns a server whose clients have had their first responses.
func newEchoServer(b *testing.B, clients int) scheduledServer {
	h := newScheduledServer(b, clients, echotest.Conn)
	<-h.responded
	h.dev.do(func() { h.dev.sent, h.dev.doorbells = 0, 0 })
	return h
}

// burst sends a request of each client, and waits for the responses. It returns the most later requests
// that have overtaken a request.
func (h scheduledServer) burst() (overtaken int) {
	const port = hal.EthernetHeaderLen + iphdr.V4Len // the offset of the client's port
	position := map[[2]byte]int{}
	h.dev.do(func() {
		h.dev.ring, h.dev.idle = h.dev.idle, nil
		for i, request := range h.dev.ring {
			position[[2]byte(request[port:])] = i
		}
	})
	<-h.responded
	for i, next := range h.dev.idle {
		overtaken = max(overtaken, i-position[[2]byte(next[port:])])
	}
	return overtaken
}

// rounds returns how often the loop has yielded.
func (h scheduledServer) rounds() int64 {
	return private[atomic.Int64](h.dev.loop, "gather.yields").Load()
}

// repeat starts n goroutines that call f again and again, until stop is called.
func repeat(n int, f func()) (stop func()) {
	var stopped atomic.Bool
	var all sync.WaitGroup
	for range n {
		all.Go(func() {
			for !stopped.Load() {
				f()
			}
		})
	}
	return func() {
		stopped.Store(true)
		all.Wait()
	}
}

// BenchmarkHeuristics reports the effects of the heuristics that the comment of package loop lists. They
// depend on Go's scheduler, so after each release of Go compare them with the figures below. The figure
// after "instead of" is the one without the heuristic. Each is the median of b.N runs on one P:
//
//	go test -run '^$' -bench Heuristics -benchtime 5x ./stack
func BenchmarkHeuristics(b *testing.B) {
	for _, effect := range []struct {
		name, unit string
		measure    func(*testing.B) float64
	}{
		{"echo", "segments/request", segmentsPerRequest},                         // 1 instead of 2 (DeferAcks)
		{"yielding-writer", "segments/request", segmentsOfAYieldingWriter},       // 1 instead of 2
		{"burst", "doorbells/16-requests", doorbellsPerBurst},                    // 1 instead of 16 (MayGather)
		{"order", "overtaking-requests", overtakingRequests},                     // a few instead of 200 (ReadQuota)
		{"short-connections", "segments/connection", segmentsPerShortConnection}, // 3 instead of 4 (runWoken)
		{"fan-out", "doorbells/60-writes", doorbellsPerFanOut},                   // 5 instead of 60 (BatchWrite)
		{"computing-goroutine", "time-slices/3200-requests", timeSlicesOfAJob},   // 7 instead of 45 (AddSpacers)
		{"global-run-queue", "goroutines/round", globalRunsPerRound},             // 7 instead of 1 (yieldsPerGosched)
		{"watchdog", "time-slices/request", timeSlicesBeforeAReceive},            // 3 instead of 30
		{"flood", "datagrams/read", datagramsPerRead},                            // 1 instead of 400 (DeferFrames)
	} {
		b.Run(effect.name, func(b *testing.B) {
			defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
			var samples []float64
			for b.Loop() {
				samples = append(samples, effect.measure(b))
			}
			slices.Sort(samples)
			b.ReportMetric(samples[len(samples)/2], effect.unit)
			b.ReportMetric(0, "ns/op") // hides the time, which is mostly that of the setup
		})
	}
}

func segmentsPerRequest(b *testing.B) float64 {
	const clients = 16
	h := newEchoServer(b, clients)
	defer h.Close()
	h.burst()
	return h.dev.load(&h.dev.sent) / clients
}

func segmentsOfAYieldingWriter(b *testing.B) float64 {
	const requests = 64
	h := newScheduledServer(b, 1, func(conn net.Conn) {
		p := make([]byte, 64)
		for n, err := conn.Read(p); err == nil; n, err = conn.Read(p) {
			runtime.Gosched()
			conn.Write(p[:n])
		}
	})
	defer h.Close()
	<-h.responded
	before := h.dev.load(&h.dev.sent)
	for range requests {
		h.burst()
	}
	return (h.dev.load(&h.dev.sent) - before) / requests
}

func doorbellsPerBurst(b *testing.B) float64 {
	h := newEchoServer(b, 16)
	defer h.Close()
	h.burst()
	return h.dev.load(&h.dev.doorbells)
}

func overtakingRequests(b *testing.B) float64 {
	h := newEchoServer(b, 640)
	defer h.Close()
	return float64(h.burst())
}

func segmentsPerShortConnection(b *testing.B) float64 {
	const clients = 16
	h := newScheduledServer(b, clients, func(conn net.Conn) {
		echoRequest(conn)
		conn.Close()
	})
	defer h.Close()
	time.Sleep(50 * time.Millisecond) // for the last ACKs
	return h.dev.load(&h.dev.sent) / clients
}

func doorbellsPerFanOut(b *testing.B) float64 {
	const clients = 60
	h := newEchoServer(b, clients)
	defer h.Close()
	h.dev.do(func() { h.dev.idle = nil })
	for range clients {
		must((<-h.conns).Write([]byte("news")))
	}
	<-h.responded
	return h.dev.load(&h.dev.doorbells)
}

// timeSlicesOfAJob returns how many rounds of a burst a computing goroutine interrupts.
func timeSlicesOfAJob(b *testing.B) float64 {
	h := newEchoServer(b, 3200)
	defer h.Close()
	var interrupted, last int64
	stop := repeat(1, func() {
		if round := h.rounds(); round != last {
			last = round
			interrupted++
		}
	})
	h.burst()
	stop()
	return float64(interrupted)
}

func globalRunsPerRound(b *testing.B) float64 {
	h := newEchoServer(b, 3200)
	defer h.Close()
	var runs atomic.Int64
	defer repeat(50, func() {
		if h.dev.loop.Has(loop.DeferredReads) {
			runs.Add(1)
		}
		runtime.Gosched()
	})()
	before := h.rounds()
	h.burst()
	return float64(runs.Load()) / float64(h.rounds()-before)
}

// timeSlicesBeforeAReceive returns how many of 60 goroutines begin to compute until the host has polled
// its device twice. A timer of the program displaces the watchdog's second check.
func timeSlicesBeforeAReceive(b *testing.B) float64 {
	h := newEchoServer(b, 1)
	defer h.Close()
	time.Sleep(time.Millisecond) // the poller moves to the global run queue
	var begun, polls atomic.Int64
	var all sync.WaitGroup
	h.dev.do(func() {
		h.dev.step = func() {
			if begun.Load() > 0 && polls.Add(1) == 1 {
				time.AfterFunc(2*time.Millisecond, func() {})
			}
		}
	})
	for range 60 {
		all.Go(func() {
			if polls.Load() < 2 {
				begun.Add(1)
			}
			for polls.Load() < 2 {
			}
		})
	}
	all.Wait()
	return float64(begun.Load())
}

func datagramsPerRead(b *testing.B) float64 {
	const reads = 20_000
	h := newEchoServer(b, 1)
	defer h.Close()
	conn, p := must(h.lib.Net().ListenPacket("udp", ":7")), make([]byte, 2)
	flood := slices.Repeat([][]byte{udpFrame(scriptedHost, strangerPort, 7)}, 2*turnFrames)
	h.dev.do(func() { h.dev.step = func() { h.dev.ring = flood } })
	for range reads {
		conn.ReadFrom(p)
	}
	return h.dev.load(&h.dev.frames) / reads
}
