package host_test

import (
	"io"
	"net"
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// forget accepts a connection, uses it, and drops it. It returns the other end.
func forget(t *testing.T, ln net.Listener, client *ringtail.Host, use func(c *api.Conn)) net.Conn {
	accepted, dialed := connect(t, ln, client)
	use(accepted.(*api.Conn))
	return dialed
}

// collectUntil runs the garbage collector until it has closed n connections of the host.
func collectUntil(t *testing.T, h *ringtail.Host, n uint64) {
	t.Helper()
	testenv.WaitUntil(t, "the garbage collector has closed the connections", func() bool {
		runtime.GC()
		return h.Counters().TCP.Forgotten >= n
	})
}

func TestForgottenConnectionsAreClosed(t *testing.T) {
	uses := map[string]func(c *api.Conn){
		"nothing":         func(*api.Conn) {},
		"a deadline":      func(c *api.Conn) { c.SetDeadline(time.Now().Add(time.Hour)) },
		"a stopped watch": func(c *api.Conn) { c.AfterReadable(func() {})() },
		"an expired read": func(c *api.Conn) {
			c.SetReadDeadline(time.Now().Add(time.Millisecond))
			c.Read(make([]byte, 1))
		},
	}
	for _, cores := range []int{1, 2} {
		server, client := openPair(t, ringtail.Config{Cores: cores})
		ln := listen(t, server)
		forget(t, ln, client, func(c *api.Conn) { c.Close() }).Close()
		peers := map[string]net.Conn{}
		for name, use := range uses {
			peers[name] = forget(t, ln, client, func(c *api.Conn) {
				orPanic(io.WriteString(c, "last words"))
				use(c)
			})
		}

		collectUntil(t, server, uint64(len(uses)))
		for name, peer := range peers {
			if got, err := io.ReadAll(peer); string(got) != "last words" || err != nil {
				t.Errorf("%d cores, after %s: the peer reads %q, %v", cores, name, got, err)
			}
		}
		if s := server.Counters(); s.TCP.Forgotten != uint64(len(uses)) || s.Sockets != 1 {
			t.Errorf("%d cores: %d connections were forgotten, and %d sockets are left", cores, s.TCP.Forgotten, s.Sockets)
		}
		server.Close()
		client.Close()
	}
}

func TestWaitingConnectionsAreNotForgotten(t *testing.T) {
	server, client := openPair(t, ringtail.Config{})
	ln := listen(t, server)
	readable := make(chan bool, 2)
	watched := forget(t, ln, client, func(c *api.Conn) { c.AfterReadable(func() { readable <- true }) })
	read := forget(t, ln, client, func(c *api.Conn) {
		go func() {
			n, _ := c.Read(make([]byte, 1))
			readable <- n == 1
		}()
	})
	for n := range uint64(3) { // each shows that cleanups have run
		defer forget(t, ln, client, func(*api.Conn) {}).Close()
		collectUntil(t, server, n+1)
	}
	if n := server.Counters().TCP.Forgotten; n != 3 || len(readable) > 0 {
		t.Fatalf("%d connections were closed, want 3; %d waits have ended", n, len(readable))
	}
	for _, peer := range []net.Conn{watched, read} {
		orPanic(peer.Write([]byte{1}))
		if !<-readable {
			t.Error("the read has failed")
		}
	}
}

func TestNothingIsForgottenInABubble(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		server, client := openPair(t, ringtail.Config{})
		defer forget(t, listen(t, server), client, func(*api.Conn) {}).Close()
		for range 3 {
			runtime.GC()
			time.Sleep(time.Second)
		}
		if n := server.Counters().TCP.Forgotten; n != 0 {
			t.Errorf("the garbage collector has closed %d connections", n)
		}
	})
}
