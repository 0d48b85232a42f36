package directcalls

import (
	"bytes"
	"errors"
	"io"
	"math/rand/v2"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
)

// These tests copy between two connections of a host on a polled device, which forwards within its
// turn whatever it can. Their results must hold whichever bytes take that path.

// A chain is a client, the two connections of a proxy, and a backend.
type chain struct{ client, in, out, backend *api.Conn }

// onChains runs a test for n chains at once, on one core and on two.
func onChains(t *testing.T, n int, test func(t *testing.T, c chain, k int, random *rand.Rand)) {
	onCores(t, func(t *testing.T, own, peer *ringtail.Host) {
		connect, backends := connectTo(own, peer, ownAddr), must(peer.Net().Listen("tcp", peerAddr))
		var running sync.WaitGroup
		for k := range n {
			var c chain
			c.client, c.in = connect()
			c.out, c.backend = must(own.Net().Near(c.in).Dial("tcp", peerAddr)).(*api.Conn), must(backends.Accept()).(*api.Conn)
			running.Go(func() {
				for _, conn := range []*api.Conn{c.client, c.in, c.out, c.backend} {
					conn.SetDeadline(patience())
					defer conn.Close()
				}
				test(t, c, k, rand.New(rand.NewPCG(1, uint64(k))))
			})
		}
		running.Wait()
	})
}

// drip returns 100 KB of bytes below 128. It writes them in pieces with pauses, and then EOF.
func drip(c *api.Conn, random *rand.Rand) (all []byte) {
	var pieces [][]byte
	for len(all) < 100_000 {
		piece := make([]byte, 1+random.IntN(1<<random.IntN(14)))
		for i := range piece {
			piece[i] = byte(random.IntN(128))
		}
		all, pieces = append(all, piece...), append(pieces, piece)
	}
	go func() {
		defer c.CloseWrite()
		for _, piece := range pieces {
			if _, err := c.Write(piece); err != nil {
				return
			}
			time.Sleep(time.Duration(len(piece)%3) * 50 * time.Microsecond)
		}
	}()
	return all
}

// readAll reads in the background, and ignores the error.
func readAll(c *api.Conn) <-chan []byte {
	all := make(chan []byte, 1)
	go func() {
		b, _ := io.ReadAll(c)
		all <- b
	}()
	return all
}

// A full buffer and read deadlines make the host decline in mid-stream.
func TestRelayKeepsOrderAndCount(t *testing.T) {
	onChains(t, 6, func(t *testing.T, c chain, k int, random *rand.Rand) {
		if k%3 == 0 {
			c.out.SetWriteBuffer(8192)
		}
		want, got := drip(c.client, random), readAll(c.backend)
		var sum int64
		for err, end := os.ErrDeadlineExceeded, patience(); errors.Is(err, os.ErrDeadlineExceeded) && time.Now().Before(end); {
			if k%2 == 0 {
				c.in.SetReadDeadline(time.Now().Add(time.Duration(random.IntN(3000)) * time.Microsecond))
			}
			var n int64
			n, err = io.Copy(c.out, c.in)
			sum += n
		}
		c.out.CloseWrite()
		if got := <-got; !bytes.Equal(got, want) || sum != int64(len(want)) {
			t.Errorf("counted %d and got %d of %d bytes", sum, len(got), len(want))
		}
	})
}

// No copied byte lands inside another goroutine's Write, also if that has to wait.
func TestRelayBesideWrites(t *testing.T) {
	onChains(t, 3, func(t *testing.T, c chain, k int, random *rand.Rand) {
		c.out.SetWriteBuffer(16384)
		want, got, size := drip(c.client, random), readAll(c.backend), []int{10, 3000, 50_000}[k]
		var copying sync.WaitGroup
		copying.Go(func() { io.Copy(c.out, c.in) })
		for n := range byte(20) {
			c.out.Write(bytes.Repeat([]byte{128 + n}, size))
			time.Sleep(200 * time.Microsecond)
		}
		copying.Wait()
		c.out.CloseWrite()
		var copied []byte
		for p := <-got; len(p) > 0; {
			if p[0] < 128 {
				copied, p = append(copied, p[0]), p[1:]
				continue
			}
			var isWhole bool
			if p, isWhole = bytes.CutPrefix(p, bytes.Repeat(p[:1], size)); !isWhole {
				t.Errorf("a write of %d bytes is torn", size)
				return
			}
		}
		if !bytes.Equal(copied, want) {
			t.Errorf("got %d of %d bytes", len(copied), len(want))
		}
	})
}

// Whatever ends the copy while it waits, the backend gets exactly the bytes that were counted.
func TestRelayEnds(t *testing.T) {
	ends := []func(chain) error{
		func(c chain) error { return c.out.Close() },
		func(c chain) error { return c.out.CloseWrite() },
		func(c chain) error { return c.in.Close() },
		func(c chain) error { return c.out.SetWriteDeadline(time.Unix(1, 0)) },
	}
	onChains(t, len(ends), func(t *testing.T, c chain, k int, _ *rand.Rand) {
		const before = 20
		go func() {
			for range before {
				c.client.Write([]byte{1})
				c.backend.Read([]byte{0})
			}
			ends[k](c)
			c.client.Write([]byte{2})
		}()
		n, err := io.Copy(c.out, c.in)
		c.out.Close()
		if late := <-readAll(c.backend); n != before || err == nil || len(late) > 0 {
			t.Errorf("end %d: counted %d bytes, and sent %d too late: %v", k, n, len(late), err)
		}
	})
}

func TestRelayToItself(t *testing.T) {
	onChains(t, 1, func(t *testing.T, c chain, _ int, random *rand.Rand) {
		want, got := drip(c.client, random), readAll(c.client)
		io.Copy(c.in, c.in)
		c.in.CloseWrite()
		if got := <-got; !bytes.Equal(got, want) {
			t.Errorf("got %d of %d bytes", len(got), len(want))
		}
	})
}
