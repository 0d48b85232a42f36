package server_test

import (
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/netip"
	"os"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/server"
)

// The limits of a crowd's server are small, so that ten times as many clients are still few.
const (
	crowdShare      = 1 << 20 // of each core
	smallMediumPool = 256 << 10
	crowdHandshakes = 8
	crowdTCPBuffer  = 8 << 10 // keeps TCP from hiding that a client is slow
	longSize        = 100_000
	longFit         = crowdShare / (128 << 10) // so many long requests or responses fit into a share
)

var (
	longRequest  = strings.Repeat("x", longSize)
	longResponse = pattern(longSize)

	mediumRequest = longRequest[:27<<10]
)

// A crowd is a server with clients that keep reconnecting.
type crowd struct {
	*rig
	room      room
	ctx       context.Context
	cancel    context.CancelFunc
	clients   sync.WaitGroup
	completed atomic.Int64 // requests of healthy clients
}

func newCrowd(t *testing.T, seed uint64, cores int, version uint16) *crowd {
	return newCrowdWithMediumPool(t, seed, cores, version, 32<<20)
}

func newCrowdWithMediumPool(t *testing.T, seed uint64, cores int, version uint16, mediumPool int) *crowd {
	cfg := ringtail.Config{Seed: seed, Cores: cores, ReadBuffer: crowdTCPBuffer, WriteBuffer: crowdTCPBuffer}
	w := &crowd{rig: newRig(t, cfg)}
	w.ctx, w.cancel = context.WithCancel(t.Context())
	s := &server.Server{MaxBufferedBytes: cores * crowdShare, MaxRequestBytes: longSize + 100}
	s.Options = []api.Option{api.ReadBuffer(crowdTCPBuffer), api.WriteBuffer(crowdTCPBuffer)} // they do not grow
	s.Handler = func(c *server.Conn, in []byte) (int, error) {
		n, err := w.room.handle(c, in)
		if n > 0 {
			w.checkMemory(c, mediumPool)
		}
		return n, err
	}
	s.OnWake = w.room.onWake
	w.prepare(s)
	w.listen(s, version)
	s.LimitHandshakes(crowdHandshakes)
	s.LimitMediumRequests(mediumPool)
	w.serve(s)
	t.Cleanup(func() {
		w.cancel()
		w.clients.Wait()
		w.expectLog("panic", 0)
	})
	return w
}

func (w *crowd) checkMemory(c *server.Conn, mediumPool int) {
	if counted, uncounted := c.CoreMemory(); counted > crowdShare || uncounted > 128<<10 {
		w.Errorf("the buffers have %d bytes, and a last read has %d", counted, uncounted)
	}
	if n := c.MediumMemory(); n > max(mediumPool, crowdShare/2) {
		w.Errorf("the medium requests have %d bytes", n)
	}
}

// add starts clients, each of which calls use for one connection after the other.
func (w *crowd) add(count int, random *rand.Rand, use func(net.Conn) error) {
	for range count {
		delay := time.Duration(random.Int64N(int64(2 * time.Second)))
		w.clients.Go(func() {
			for time.Sleep(delay); w.ctx.Err() == nil; time.Sleep(time.Millisecond) {
				if err := w.connect(use); err != nil && w.ctx.Err() == nil {
					w.Errorf("a healthy client has failed: %v; the closes are %v", err, w.host.Counters().Server.Closes)
					w.cancel()
				}
			}
		})
	}
}

func (w *crowd) connect(use func(net.Conn) error) error {
	c, err := w.client.Net().DialContext(w.ctx, "tcp", w.addr)
	if err != nil {
		return err
	}
	defer c.Close()
	c.(*api.Conn).SetReadBuffer(crowdTCPBuffer) // they do not grow
	c.(*api.Conn).SetWriteBuffer(crowdTCPBuffer)
	stop := context.AfterFunc(w.ctx, func() { reset(c) })
	defer stop()
	return use(c)
}

// greet completes the handshake, and reads the greeting.
func (w *crowd) greet(c net.Conn) (net.Conn, error) {
	if w.tls != nil {
		c = tls.Client(c, w.tls)
	}
	_, err := io.ReadFull(c, make([]byte, len("hello\n")))
	return c, err
}

// healthy returns a client that moves 10 KB in each pause, and checks its responses.
func (w *crowd) healthy(rounds int, request string, want []byte, pause time.Duration) func(net.Conn) error {
	const piece = 10_000
	return func(c net.Conn) error {
		c, err := w.greet(c)
		if err != nil {
			return err
		}
		got := make([]byte, piece)
		for range rounds {
			for at := 0; at < len(request); at += piece {
				time.Sleep(pause)
				io.WriteString(c, request[at:min(at+piece, len(request))])
			}
			for at := 0; at < len(want); at += piece {
				n, err := io.ReadFull(c, got[:min(piece, len(want)-at)])
				if err != nil || !bytes.HasPrefix(want[at:], got[:n]) {
					return fmt.Errorf("%.10q: wrong response at byte %d: %w", request, at, err)
				}
				time.Sleep(pause)
			}
			w.completed.Add(1)
		}
		time.Sleep(time.Second)
		return nil
	}
}

// impatient returns a client that gives up after a timeout, and is otherwise like use.
func impatient(timeout time.Duration, use func(net.Conn) error) func(net.Conn) error {
	return func(c net.Conn) error {
		c.SetDeadline(time.Now().Add(timeout))
		if err := use(c); !errors.Is(err, os.ErrDeadlineExceeded) {
			return err
		}
		return nil
	}
}

// checkHealth starts a second server on the crowd's host, and a client that expects its response
// on a new connection each second.
func (w *crowd) checkHealth() {
	s := &server.Server{Handler: lines}
	addr, err := s.Listen(w.host.LibOS(), netip.AddrPortFrom(w.ip, 0))
	if err != nil {
		w.Fatal(err)
	}
	w.clients.Go(func() { s.Serve(w.ctx) })
	check := func() error {
		c, err := w.client.Net().DialContext(w.ctx, "tcp", addr.String())
		if err != nil {
			return err
		}
		defer c.Close()
		c.SetDeadline(time.Now().Add(time.Second))
		io.WriteString(c, "echo a\n")
		_, err = io.ReadFull(c, make([]byte, 2))
		return err
	}
	w.clients.Go(func() {
		for ; w.ctx.Err() == nil; time.Sleep(time.Second) {
			if err := check(); err != nil && w.ctx.Err() == nil {
				w.Error("a health check:", err)
			}
		}
	})
}

var healthyKinds = []struct {
	name, request string
	response      []byte
}{
	{"upload", longRequest + "\necho a\n", []byte("a\n")},
	{"download", fmt.Sprintln("big", longSize), longResponse},
	{"stream", fmt.Sprintln("stream", longSize), longResponse},
	{"slow echo", "slow " + longRequest + "\n", []byte("slow:" + longRequest + "\n")},
	{"medium", mediumRequest + "\necho a\n", []byte("a\n")},
	{"short", "echo a\n", []byte("a\n")},
}

// stalling returns a client that sends a text, and then calls drip twice a second until the server
// has closed the connection.
func (w *crowd) stalling(greets bool, text string, drip func(net.Conn)) func(net.Conn) error {
	return func(raw net.Conn) error {
		c := raw
		if greets {
			c, _ = w.greet(raw)
		}
		io.WriteString(c, text)
		for {
			time.Sleep(500 * time.Millisecond)
			if info, _ := w.client.Net().TCPInfo(raw); info.State != "ESTABLISHED" {
				return nil
			}
			drip(c)
		}
	}
}

func (w *crowd) stalledKinds() []func(net.Conn) error {
	rest := func(net.Conn) {}
	write := func(c net.Conn) { c.Write([]byte("x")) }
	read := func(c net.Conn) { c.Read(make([]byte, 100)) }
	return []func(net.Conn) error{
		w.stalling(true, "x", rest),
		w.stalling(true, mediumRequest, rest),
		w.stalling(true, longRequest, rest),
		w.stalling(true, longRequest[:64<<10], rest), // fills its buffer exactly
		w.stalling(true, longRequest[:70_000], write),
		w.stalling(true, longRequest, reset),
		w.stalling(true, fmt.Sprintln("big", longSize), rest),
		w.stalling(true, fmt.Sprintln("big", longSize), read),
		w.stalling(true, fmt.Sprintln("stream", longSize), rest),
		w.stalling(true, "slow "+longRequest+"\n", rest),
		w.stalling(true, "hang "+longRequest+"\nx", reset),
		w.stalling(true, "join\n", rest),
		w.stalling(false, partOfHello, rest),
		w.stalling(false, partOfHello, write),
	}
}

// Healthy clients of every kind are served beside stalled, dead and impatient clients, which keep
// coming back and want up to ten times the limits.
func TestHealthyClientsBesideStalledOnes(t *testing.T) {
	for seed := range uint64(testenv.Size(2, 3, 60)) {
		t.Run(fmt.Sprint(seed, "/", []string{unseeded, "seeded", onlyQueues}[(seed+seed/3)%3]), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { mixClients(t, seed) })
		})
	}
}

func mixClients(t *testing.T, seed uint64) {
	random := rand.New(rand.NewPCG(seed, 0))
	cores := 2 - int(seed%2)
	w := newCrowdWithMediumPool(t, seed+1, cores, []uint16{0, tls.VersionTLS13, 0}[seed%3], smallMediumPool)
	kinds := w.stalledKinds()
	for _, kind := range kinds {
		w.add(1, random, kind)
	}
	for range 3 {
		w.add(1+random.IntN(10*longFit*cores/3), random, kinds[random.IntN(len(kinds))])
	}
	for _, kind := range healthyKinds {
		timeout := time.Duration(1+random.IntN(20)) * time.Second
		w.add(1, random, impatient(timeout, w.healthy(1, kind.request, kind.response, time.Second)))
	}
	w.add(1, random, w.healthy(1, "echo a\n", []byte("a\n"), 0)) // health checks that may wait
	w.checkHealth()
	time.Sleep(time.Duration(random.IntN(10)) * time.Second)
	var healthy sync.WaitGroup
	for _, kind := range healthyKinds {
		for _, pause := range []time.Duration{0, time.Second} {
			healthy.Go(func() {
				if err := w.connect(w.healthy(3, kind.request, kind.response, pause)); err != nil {
					t.Errorf("%s with pauses of %v: %v; the closes are %v", kind.name, pause, err, w.host.Counters().Server.Closes)
				}
			})
		}
	}
	const messages = 5
	for range 3 {
		healthy.Go(func() {
			if err := w.connect(w.healthy(1, "join\n", bytes.Repeat(longResponse, messages), 0)); err != nil {
				t.Error("a subscriber:", err)
			}
		})
	}
	for range messages {
		time.Sleep(time.Duration(random.IntN(3000)) * time.Millisecond)
		w.room.say(string(longResponse))
	}
	deadlock := time.AfterFunc(20*time.Minute, w.cancel)
	defer deadlock.Stop()
	begin := time.Now()
	healthy.Wait()
	t.Log("the healthy clients took", time.Since(begin))
}

// With ten times as many healthy clients as fit, nobody is closed, and the completed work falls by
// at most a fifth.
func TestTooManyHealthyClients(t *testing.T) {
	kinds := healthyKinds[:4]
	if testenv.Race || !testenv.Full() {
		kinds = kinds[3:] // a slow echo needs every kind of memory
	}
	for _, kind := range kinds {
		completed := func(clients int) (n int64) {
			synctest.Test(t, func(t *testing.T) {
				w := newCrowd(t, 1, 1, 0)
				w.add(clients, rand.New(rand.NewPCG(1, 0)), w.healthy(3, kind.request, kind.response, time.Second))
				time.Sleep(time.Minute)
				w.completed.Store(0)
				time.Sleep(2 * time.Minute)
				n = w.completed.Load()
			})
			return n
		}
		fitting, tenfold := completed(longFit), completed(10*longFit)
		t.Logf("%s: %d requests, and %d with ten times the clients", kind.name, fitting, tenfold)
		if fitting == 0 || tenfold < fitting*4/5 {
			t.Fail()
		}
	}
}

// If the oldest waiter always went first, each client would be admitted just before its timeout.
func TestTooManyImpatientClients(t *testing.T) {
	testenv.Slow(t, "minutes of a crowd")
	for _, kind := range healthyKinds[:2] {
		completed := func(clients int) (n int64) {
			synctest.Test(t, func(t *testing.T) {
				w := newCrowd(t, 1, 1, 0)
				use := impatient(30*time.Second, w.healthy(1, kind.request, kind.response, time.Second))
				random := rand.New(rand.NewPCG(1, 0))
				for range clients { // their timeouts must not coincide
					w.add(1, random, use)
					time.Sleep(30 * time.Second / time.Duration(clients))
				}
				time.Sleep(time.Minute)
				w.completed.Store(0)
				time.Sleep(2 * time.Minute)
				n = w.completed.Load()
			})
			return n
		}
		fitting, crowded := completed(longFit), completed(10*longFit)
		t.Logf("%s: %d requests, and %d with ten times the clients", kind.name, fitting, crowded)
		if fitting == 0 || crowded < fitting/2 {
			t.Fail()
		}
	}
}

// If all first uploads began at once, the pool would fill with parts that finish one at a time.
func TestFirstUploadsDoNotFillThePool(t *testing.T) {
	completed := func(clients int) (n int64) {
		synctest.Test(t, func(t *testing.T) {
			w := newCrowd(t, 1, 1, 0)
			kind := healthyKinds[0]
			w.add(clients, rand.New(rand.NewPCG(1, 0)), w.healthy(1, kind.request, kind.response, time.Second))
			time.Sleep(time.Minute)
			n = w.completed.Load()
		})
		return n
	}
	fitting, tenfold := completed(longFit/2), completed(10*longFit)
	t.Logf("%d uploads, and %d with twenty times the clients", fitting, tenfold)
	if fitting == 0 || tenfold < fitting {
		t.Fail()
	}
}
