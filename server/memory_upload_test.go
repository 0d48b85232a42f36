package server_test

import (
	"bytes"
	"io"
	"net"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/server"
)

// upload is a long request for the service of lines, which has no response.
var upload = append(bytes.Repeat([]byte("x"), 249_999), '\n')

// sendToAll lets the server receive p from each client.
func sendToAll(t *testing.T, clients []net.Conn, p []byte) {
	for _, c := range clients {
		if _, err := c.Write(p); err != nil {
			t.Fatal(err)
		}
	}
	time.Sleep(time.Second) // TCP may wait for its timers
	synctest.Wait()
}

// dialUploaders returns n connections that have read their greeting.
func (r *rig) dialUploaders(n int) (clients []net.Conn) {
	for range n {
		c := r.dialTCP()
		if _, err := io.ReadFull(c, make([]byte, len("hello\n"))); err != nil {
			r.Fatal(err)
		}
		clients = append(clients, c)
	}
	return clients
}

// After a long request, an idle connection holds no buffer, and shorter requests do not all get a buffer
// of that length. Buffers that are larger than their requests need may take an eighth of the limit.
func TestLongRequestLeavesLittleMemory(t *testing.T) {
	const clients, limit, begun, bufferOfBegun = 24, 16 << 20, 40_000, 64 << 10
	synctest.Test(t, func(t *testing.T) {
		measured := make(chan int, 1)
		s := &server.Server{MaxBufferedBytes: limit, Handler: func(c *server.Conn, in []byte) (int, error) {
			if in[0] == '?' {
				counted, _ := c.CoreMemory()
				measured <- counted + c.MediumMemory()
			}
			return lines(c, in)
		}}
		r := start(t, s, ringtail.Config{}, 0)
		probe, uploaders := r.dialUploaders(1), r.dialUploaders(clients)
		for i := range uploaders {
			sendToAll(t, uploaders[i:i+1], upload)
		}
		sendToAll(t, probe, []byte("?\n"))
		if n := <-measured; n != 0 {
			t.Errorf("idle connections hold %d bytes", n)
		}
		sendToAll(t, uploaders, upload[:begun])
		sendToAll(t, probe, []byte("?\n"))
		if n := <-measured; n < clients*begun || n > clients*bufferOfBegun+limit/8 {
			t.Errorf("%d requests of %d bytes hold %d bytes", clients, begun, n)
		}
	})
}

// The requests of a steady crowd of uploads take less than an eighth of the limit together, so the server
// reuses their buffers. The test counts the buffers themselves, which the collector does not affect.
func TestSteadyUploadsMakeLittleGarbage(t *testing.T) {
	const clients, limit, piece, rounds = 12, 40 << 20, 10_000, 3
	synctest.Test(t, func(t *testing.T) {
		var allocated atomic.Int64
		seen := map[*byte]bool{} // it also keeps an address from being reused
		s := &server.Server{MaxBufferedBytes: limit, Handler: func(c *server.Conn, in []byte) (int, error) {
			if b := c.InputBuffer(); len(b) > 0 && !seen[&b[0]] {
				seen[&b[0]] = true
				allocated.Add(int64(len(b)))
			}
			return lines(c, in)
		}}
		uploaders := start(t, s, ringtail.Config{}, 0).dialUploaders(clients)
		allocatedIn := func(rounds int) int {
			for range rounds {
				for p := range slices.Chunk(upload, piece) {
					sendToAll(t, uploaders, p)
				}
			}
			return int(allocated.Swap(0))
		}
		if n := allocatedIn(2); n < clients*len(upload) {
			t.Fatalf("the first uploads have allocated only %d bytes", n)
		}
		if n, sent := allocatedIn(rounds), rounds*clients*len(upload); n > sent/4 {
			t.Errorf("uploads of %d bytes have allocated %d bytes", sent, n)
		}
	})
}
