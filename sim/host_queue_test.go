package sim

import (
	"context"
	"errors"
	"io"
	"math"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// inBothWorlds runs a test of one goroutine in a stepped world and in a world of Test.
func inBothWorlds(t *testing.T, test func(*World)) {
	w := New(1)
	defer w.Close()
	test(w)
	Test(t, test)
}

func TestQueueTimers(t *testing.T) {
	inBothWorlds(t, func(w *World) {
		h := w.Host("a")
		lib, begin := h.LibOS(), h.Now()
		late := must1(lib.Timer(0, time.Hour))
		early := []api.Token{must1(lib.Timer(0, time.Microsecond)), must1(lib.Timer(0, time.Microsecond))}
		must1(lib.WaitAll(context.Background(), early))
		if passed := h.Now().Sub(begin); passed != time.Microsecond {
			t.Errorf("timers of 1 µs have taken %v", passed)
		}
		must1(lib.Wait(context.Background(), late))
		if passed := h.Now().Sub(begin); passed != time.Hour {
			t.Errorf("a timer of an hour has taken %v", passed)
		}
		pending := must1(lib.Timer(0, time.Hour))
		h.Crash()
		if c := must1(lib.Wait(context.Background(), pending)); !errors.Is(c.Err, syscall.ECANCELED) {
			t.Errorf("a timer after a crash: %v", c.Err)
		}
	})
}

// The longest Duration is the usual way to say "never". It must not overflow the clock of a host that drifts.
func TestLongestQueueTimer(t *testing.T) {
	for _, drift := range []int64{minDrift, 0, maxDrift} {
		w := New(1)
		lib := w.NewHost("a", HostConfig{Drift: drift}).LibOS()
		must1(lib.Timer(0, math.MaxInt64))
		short := must1(lib.Timer(0, time.Hour))
		done := make([]api.Completion, 2)
		if n := must1(lib.WaitNext(context.Background(), done)); n != 1 || done[0].Token != short {
			t.Errorf("with a drift of %d, these timers complete: %+v", drift, done[:n])
		}
		w.Close()
	}
}

// A simulation executes a close before the writes of the same instant, so the API must hold it back.
func TestPushAndCloseInOneBatch(t *testing.T) {
	ctx := context.Background()
	for _, timeout := range []time.Duration{0, time.Minute} {
		inBothWorlds(t, func(w *World) {
			host := w.Host("server")
			server, client := host.LibOS(), w.Host("client").LibOS()
			ln, qd := must1(server.Socket(api.TCP)), must1(client.Socket(api.TCP))
			must(server.Bind(ln, netip.MustParseAddrPort("0.0.0.0:7")))
			must(server.Listen(ln, 1))
			must1(client.Connect(qd, netip.AddrPortFrom(host.Addr(), 7)))
			accepted := must1(server.Wait(ctx, must1(server.Accept(ln)))).New
			subs := []api.Submission{
				{Op: api.OpPush, QD: accepted, SGA: api.SGAOf([]byte("bye"))},
				{Op: api.OpClose, QD: accepted, Timeout: timeout},
			}
			must(server.SubmitAll(subs))
			begin := host.Now()
			data := must1(client.Wait(ctx, must1(client.Pop(qd))))
			end := must1(client.Wait(ctx, must1(client.Pop(qd))))
			if data.N != 3 || !end.EOF {
				t.Errorf("the client has popped %+v and %+v", data, end)
			}
			data.SGA.Free()
			must(client.Close(qd))
			must(must1(server.Wait(ctx, subs[1].Token)).Err)
			if passed := host.Now().Sub(begin); passed > time.Second {
				t.Errorf("the close has taken %v", passed)
			}
		})
	}
}

// In the order of their kinds, these calls would be executed backwards.
func TestRequestBehindConnect(t *testing.T) {
	inBothWorlds(t, func(w *World) {
		server, lib := w.Host("server"), w.Host("client").LibOS()
		ln := must1(server.Net().Listen("tcp", ":80"))
		qd := must1(lib.Socket(api.TCP))
		tokens := []api.Token{
			must1(lib.Connect(qd, netip.AddrPortFrom(server.Addr(), 80))),
			must1(lib.Push(qd, api.SGAOf([]byte("request")))),
			must1(lib.Pop(qd)),
		}
		if err := lib.Shutdown(qd, api.ShutWrite); err != nil {
			t.Error(err)
			return
		}
		conn := must1(ln.Accept())
		if got, err := io.ReadAll(conn); err != nil || string(got) != "request" {
			t.Errorf("the server reads %q, %v", got, err)
		}
		conn.Close()
		for _, c := range must1(lib.WaitAll(context.Background(), tokens)) {
			if c.Err != nil {
				t.Error(c.Err)
			}
		}
	})
}
