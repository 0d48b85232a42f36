package services

import (
	"errors"
	"io"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/server"
)

// dialAll connects to each service of package server. A second client of chargen closes its side.
func (b *testbed) dialAll(t *testing.T) map[string]*api.Conn {
	conns := map[string]*api.Conn{
		"echo":                b.dial(t, echoPort),
		"discard":             b.dial(t, discardPort),
		"chargen":             b.dial(t, chargenPort),
		"half-closed chargen": b.dial(t, chargenPort),
	}
	conns["half-closed chargen"].CloseWrite()
	synctest.Wait()
	return conns
}

func checkResets(t *testing.T, conns map[string]*api.Conn) {
	t.Helper()
	for name, c := range conns {
		const moreThanBuffered = 64 << 20
		if _, err := io.CopyN(io.Discard, c, moreThanBuffered); !errors.Is(err, syscall.ECONNRESET) {
			t.Errorf("%s: got %v, want a reset", name, err)
		}
	}
}

func TestStopResetsAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newTestbed(t, "queue", 4, Config{})
		conns := b.dialAll(t)
		began := time.Now()
		b.stop()
		if waited := time.Since(began); waited >= time.Second {
			t.Errorf("the stop has waited for %v", waited)
		}
		checkResets(t, conns)
	})
}

// The server stops after its reaper, and may accept a connection in between.
func TestStopResetsALateClient(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const port = 7000
		b := newTestbed(t, "queue", 4, Config{})
		r := reaper{conns: map[*server.Conn]*stream{}}
		srv := &server.Server{Handler: func(c *server.Conn, in []byte) (int, error) {
			r.add(c, new(stream))
			return len(in), nil
		}}
		if _, err := srv.Listen(b.server, b.wildcard(port)); err != nil {
			t.Fatal(err)
		}
		r.stop()
		go srv.Serve(t.Context())
		c := b.dial(t, port)
		io.WriteString(c, "x")
		checkResets(t, map[string]*api.Conn{"late client": c})
	})
}

func TestOnlyIdleClientsAreReset(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const idle = 8 * time.Second
		b := newTestbed(t, "queue", 4, Config{Idle: idle})
		time.Sleep(idle / 8) // no later step coincides with a sweep
		conns := b.dialAll(t)
		writer := b.dial(t, discardPort)
		reader := b.dial(t, chargenPort)

		time.Sleep(idle)
		if got, want := b.openConns(), int64(len(conns)+2); got != want {
			t.Errorf("%d connections have lasted for Idle, want %d", got, want)
		}
		io.WriteString(writer, "x")
		sent := b.Snapshot().Services["chargen"].TxBytes
		io.CopyN(io.Discard, reader, int64(sent)) // more than its buffers hold

		time.Sleep(idle / 2)
		if got := b.openConns(); got != 2 {
			t.Errorf("%d connections are open, want the 2 active ones", got)
		}
		checkResets(t, conns)
	})
}
