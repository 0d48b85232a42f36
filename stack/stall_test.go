package stack

import (
	"io"
	"math/rand/v2"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// TestNothingWaitsForATimer runs connections over a wire without loss and delay, in a
// synctest bubble, where time passes only when all goroutines wait. So a lost wake-up
// shows as time that passes until some timer makes up for it.
func TestNothingWaitsForATimer(t *testing.T) { forEachTCP(t, testNothingWaitsForATimer) }

func testNothingWaitsForATimer(t *testing.T, cfg Config) {
	rounds := testenv.Size(1, testenv.FullSize(1, 4), 150)
	for name, wire := range map[string]loopback.Config{
		"GSO packets": {}, "single frames": {NoGSO: true}, "eight frames": {Frames: 8}, "chained": {Chunk: 512},
	} {
		t.Run(name, func(t *testing.T) {
			for seed := range rounds {
				synctest.Test(t, func(t *testing.T) {
					begin := time.Now()
					echoes(t, cfg, wire, uint64(seed))
					if d := time.Since(begin); d > 100*time.Millisecond {
						t.Errorf("round %d: %v passed in which all goroutines waited", seed, d)
					}
				})
			}
		})
	}
}

// echoes runs a few clients against an echo server, each on a few connections.
func echoes(t *testing.T, cfg Config, wire loopback.Config, seed uint64) {
	a, b := pair4(t, cfg, wire)
	defer a.Close()
	defer b.Close()
	ln, err := api.New(a, api.Config{Strict: true}).Net().Listen("tcp", "10.0.0.1:80")
	if err != nil {
		t.Fatal(err)
	}
	var server, clients sync.WaitGroup
	server.Go(func() {
		for {
			c, err := ln.Accept()
			if err != nil {
				return
			}
			server.Go(func() {
				defer c.Close()
				io.Copy(struct{ io.Writer }{c}, struct{ io.Reader }{c})
			})
		}
	})
	net := api.New(b, api.Config{Strict: true}).Net()
	for i := range testenv.Size(3, 8, 8) {
		clients.Go(func() {
			rnd := rand.New(rand.NewPCG(seed, uint64(i)))
			for range 3 {
				c, err := net.Dial("tcp", "10.0.0.1:80")
				if err != nil {
					t.Error(err)
					return
				}
				size, piece := rnd.IntN(300<<10), 1+rnd.IntN(100<<10)
				clients.Go(func() {
					for n := 0; n < size; n += piece {
						if _, err := c.Write(make([]byte, min(piece, size-n))); err != nil {
							t.Error(err)
						}
					}
					c.(*api.Conn).CloseWrite()
				})
				if n, err := io.Copy(io.Discard, struct{ io.Reader }{c}); int(n) != size || err != nil {
					t.Errorf("%d of %d bytes came back: %v", n, size, err)
				}
				c.Close()
			}
		})
	}
	clients.Wait()
	ln.Close()
	server.Wait()
}

// pair4 is pair without IPv6, whose duplicate address detection takes a second.
func pair4(t *testing.T, cfg Config, wire loopback.Config) (a, b *Host) {
	t.Helper()
	da, db, err := loopback.Pair(wire)
	if err != nil {
		t.Fatal(err)
	}
	return host(t, cfg, "a", da, "10.0.0.1/24"), host(t, cfg, "b", db, "10.0.0.2/24")
}

// TestFarDeadline: a deadline in 292 years does not overflow into the past.
func TestFarDeadline(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := pair4(t, Config{}, loopback.Config{})
		defer a.Close()
		defer b.Close()
		ln, err := api.New(a, api.Config{Strict: true}).Net().Listen("tcp", "10.0.0.1:80")
		if err != nil {
			t.Fatal(err)
		}
		c, err := api.New(b, api.Config{Strict: true}).Net().Dial("tcp", "10.0.0.1:80")
		if err != nil {
			t.Fatal(err)
		}
		s, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		c.SetDeadline(time.Now().Add(1<<63 - 1))
		go func() {
			time.Sleep(time.Hour)
			s.Write([]byte("x"))
		}()
		if _, err := c.Read(make([]byte, 1)); err != nil {
			t.Errorf("read with a deadline in 292 years: %v", err)
		}
	})
}
