package stack

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// These tests cover io.Copy from a connection whose reads park, which they never do on a plain
// loopback device.

type writerFunc func([]byte) (int, error)

func (w writerFunc) Write(p []byte) (int, error) { return w(p) }

// A copyPair connects a host on a lookingDevice to an ordinary host.
type copyPair struct {
	*connPair
	host *Host // the client, which has the lookingDevice
	dial func() (c, peer *api.Conn)
}

// newCopyPair returns a pair whose client is strict, and must hold no buffer when the test ends.
func newCopyPair(t *testing.T, cores int) copyPair {
	p := &connPair{T: t}
	da, db, err := loopback.Pair(loopback.Config{Queues: cores})
	p.must(err)
	own := host(t, Config{NoAddressCheck: true, Cores: cores}, "a", lookingDevice{da}, "10.0.0.1/24")
	p.client = api.New(own, api.Config{Strict: true})
	p.server = api.New(host(t, Config{NoAddressCheck: true}, "b", db, "10.0.0.2/24"), api.Config{})
	ln, err := p.server.Net().Listen("tcp", ":7")
	p.must(err)
	t.Cleanup(func() {
		if n := p.client.Stats().SGAs; n != 0 {
			t.Errorf("the copies have left %d buffers", n)
		}
	})
	return copyPair{p, own, func() (_, _ *api.Conn) {
		c, err := p.client.Net().Dial("tcp", "10.0.0.2:7")
		p.must(err)
		peer, err := ln.Accept()
		p.must(err)
		return c.(*api.Conn), peer.(*api.Conn)
	}}
}

func eachCopyPair(t *testing.T, test func(*testing.T, copyPair)) {
	t.Run("one core", func(t *testing.T) { test(t, newCopyPair(t, 1)) })
	t.Run("two cores", func(t *testing.T) { test(t, newCopyPair(t, 2)) })
}

func TestCopyFreesItsBufferWhenTheWriterFails(t *testing.T) {
	p := newCopyPair(t, 1)
	errPanicked := errors.New("panicked")
	for want, w := range map[error]writerFunc{
		io.ErrClosedPipe: func([]byte) (int, error) { return 0, io.ErrClosedPipe },
		io.ErrShortWrite: func([]byte) (int, error) { return 0, nil },
		errPanicked:      func([]byte) (int, error) { panic("in Write") },
	} {
		c, peer := p.dial()
		io.WriteString(peer, "x")
		err := errPanicked
		func() {
			defer func() { recover() }()
			_, err = io.Copy(w, c)
		}()
		if !errors.Is(err, want) {
			t.Errorf("the copy has returned %v, want %v", err, want)
		}
	}
}

// A writer that keeps the slice would some day pass on another connection's bytes. Strict makes it
// fail in its first test instead.
func TestStrictOverwritesTheBufferOfACopy(t *testing.T) {
	c, peer := newCopyPair(t, 1).dial()
	io.WriteString(peer, "secret")
	var kept []byte
	io.Copy(writerFunc(func(p []byte) (int, error) { kept = p; return 0, io.ErrClosedPipe }), c)
	if len(kept) != len("secret") || string(kept) == "secret" {
		t.Errorf("the writer has kept %q", kept)
	}
}

func TestIdleCopyHoldsNoBuffer(t *testing.T) {
	p := newCopyPair(t, 1)
	c, peer := p.dial()
	var wg sync.WaitGroup
	wg.Go(func() { io.Copy(c, c) })
	// A read that finds the lock taken waits as an op instead of parking, so one echo may not be enough.
	testenv.WaitUntil(t, "the copy has parked", func() (isParked bool) {
		io.WriteString(peer, "x")
		p.must(readOnce(peer))
		testenv.WaitUntil(t, "the copy waits without a buffer", func() (waits bool) {
			p.host.own.loop.Do(func() {
				s := p.host.newestSocket()
				isParked = s.flow.HasReader()
				waits = isParked || s.reads.Len() > 0
			})
			return waits && p.client.Stats().SGAs == 0
		})
		return isParked
	})
	peer.Close()
	wg.Wait()
}

// Deadlines interrupt the copies, Read takes over in between, and the writers are sometimes slow.
func TestCopiesGetTheirOwnBytes(t *testing.T) {
	eachCopyPair(t, func(t *testing.T, p copyPair) {
		var wg sync.WaitGroup
		for seed := range byte(8) {
			c, peer := p.dial()
			sent := make([]byte, 256<<10)
			rand.NewChaCha8([32]byte{seed}).Read(sent)
			wg.Go(func() {
				defer peer.Close()
				r := rand.New(rand.NewPCG(1, uint64(seed)))
				for piece := sent; len(piece) > 0; sometimesPause(r) {
					n, err := peer.Write(piece[:min(len(piece), 1+r.IntN(1<<r.IntN(17)))])
					if piece = piece[n:]; err != nil {
						return
					}
				}
			})
			wg.Go(func() {
				defer c.Close()
				r := rand.New(rand.NewPCG(2, uint64(seed)))
				var got bytes.Buffer
				slow := writerFunc(func(p []byte) (int, error) { sometimesPause(r); return got.Write(p) })
				err := os.ErrDeadlineExceeded
				for errors.Is(err, os.ErrDeadlineExceeded) {
					c.SetReadDeadline(time.Now().Add(time.Duration(r.IntN(2000)) * time.Microsecond))
					io.CopyN(slow, c, r.Int64N(100))
					_, err = io.Copy(slow, c)
				}
				if err != nil || !bytes.Equal(got.Bytes(), sent) {
					t.Errorf("copy %d has %d bytes, which are not those that were sent: %v", seed, got.Len(), err)
				}
			})
		}
		wg.Wait()
	})
}

func sometimesPause(r *rand.Rand) {
	if r.IntN(8) == 0 {
		time.Sleep(time.Millisecond)
	}
}

func TestConcurrentCopiesShareTheBytes(t *testing.T) {
	eachCopyPair(t, func(t *testing.T, p copyPair) {
		c, peer := p.dial()
		var mu sync.Mutex
		var got, want [256]int
		count := writerFunc(func(p []byte) (int, error) {
			mu.Lock()
			defer mu.Unlock()
			for _, b := range p {
				got[b]++
			}
			return len(p), nil
		})
		var wg sync.WaitGroup
		for _, from := range []io.Reader{c, c, struct{ io.Reader }{c}} {
			wg.Go(func() { io.Copy(count, from) })
		}
		r := rand.New(rand.NewPCG(1, 1))
		for i := range 1000 {
			n, _ := peer.Write(bytes.Repeat([]byte{byte(i)}, 1+i%700))
			want[byte(i)] += n
			sometimesPause(r)
		}
		peer.Close()
		if wg.Wait(); got != want {
			t.Error("the readers have lost or repeated bytes")
		}
	})
}

// On a polled device, the turn forwards the bytes of io.Copy, and its goroutine stays parked.
func TestCopyForwardsWithinTheTurn(t *testing.T) {
	p := newPolledPair(t)
	p.allowLeaders()
	copied := make(chan int64)
	go func() {
		n, _ := io.Copy(p.serverConn, p.serverConn)
		copied <- n
	}()
	byGoroutine := private[atomic.Int64](p.serverConn, "bytesRead") // grows when that wakes, before it writes
	var sent int64
	testenv.WaitUntil(t, "an echo bypasses the goroutine", func() bool {
		before, echo := byGoroutine.Load(), make([]byte, 4)
		sent += int64(must(io.WriteString(p.clientConn, "ping")))
		if _, err := io.ReadFull(p.clientConn, echo); string(echo) != "ping" {
			t.Fatalf("the echo is %q, %v", echo, err)
		}
		return byGoroutine.Load() == before
	})
	p.clientConn.Close()
	if n := <-copied; n != sent {
		t.Errorf("io.Copy has counted %d of %d bytes", n, sent)
	}
}

// Forwarding wakes no goroutine, but a poller that never yields would delay the program's timers.
func TestForwardingMakesThePollerYield(t *testing.T) {
	c := new(scriptedClients)
	h := c.open(t, 1)
	conn, leaders := h.acceptClients(1)[0], c.loop.Leaders()
	var copying sync.WaitGroup
	defer copying.Wait()
	defer conn.Close()
	copying.Go(func() { io.Copy(conn, conn) })
	testenv.WaitUntil(t, "io.Copy parks", func() bool { return private[atomic.Int64](leaders, "parked").Load() == 1 })
	leaders.TakeWoken()
	c.ring, c.idle = c.idle, nil
	h.Turn()
	if yields := leaders.TakeWoken(); len(c.idle) != 1 || !yields {
		t.Errorf("the turn has forwarded %d requests; the poller would yield: %v", len(c.idle), yields)
	}
}
