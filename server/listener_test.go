package server_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/server"
)

// useUpFirstAccepts completes the ops that a listener submits before it has seen a connection.
func (r *rig) useUpFirstAccepts() {
	for range server.MaxAccepts {
		r.dial("").Close()
		r.expectClose(nil)
	}
}

// The clients connect while the loop is blocked, so all but the first wait in the backlog.
func TestBurstOfConnections(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		const limit = 10
		queues := make(chan int, 2*limit)
		r := start(t, &server.Server{MaxConnsPerListener: limit, Handler: func(c *server.Conn, in []byte) (int, error) {
			if string(in) != "?" {
				return lines(c, in)
			}
			queues <- c.QueueStats().Queues
			_, err := fmt.Fprint(c, c.RemoteAddr(), c.LocalAddr())
			return len(in), err
		}}, ringtail.Config{}, 0)
		r.useUpFirstAccepts()
		r.dial("block 10000\n")
		time.Sleep(time.Second)
		clients := make([]net.Conn, 2*limit)
		for i := range clients {
			clients[i] = r.dialTCP()
			io.WriteString(clients[i], "?")
		}
		time.Sleep(time.Minute)
		if got := r.open.Load(); got != limit {
			t.Errorf("%d connections are open, want %d", got, limit)
		}
		if got := <-queues - 1; got != limit { // the listener is a queue too
			t.Errorf("%d connections were accepted before the first request, want %d", got, limit)
		}
		for _, c := range clients {
			r.expect(c, fmt.Sprintf("hello\n%v %v", c.LocalAddr(), c.RemoteAddr()))
			c.Close()
		}
	})
}

func TestDirectListenerHasOneOp(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		r := start(t, &server.Server{Handler: func(c *server.Conn, in []byte) (int, error) {
			_, err := fmt.Fprintln(c, c.PendingAccepts())
			return len(in), err
		}}, ringtail.Config{}, 0)
		r.useUpFirstAccepts()
		want := 1
		if strings.HasSuffix(t.Name(), onlyQueues) {
			want = server.MaxAccepts
		}
		r.expect(r.dial("?"), fmt.Sprintln(want))
	})
}

// The host closes the listener while its only op has completed, so no op is canceled.
func TestShutdownBetweenTwoAccepts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r := start(t, &server.Server{}, ringtail.Config{}, 0)
		r.useUpFirstAccepts()
		r.dial("block 2000\n").Close()
		time.Sleep(time.Second)
		r.dialTCP().Close()
		time.Sleep(time.Second / 2)
		if err := r.host.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
		if err := <-r.result; !errors.Is(err, net.ErrClosed) {
			t.Errorf("Serve has returned %v", err)
		}
		r.expectLog("an accept has failed", 0)
	})
}
