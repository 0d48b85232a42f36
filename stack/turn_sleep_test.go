package stack

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/hal/wrap"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack/internal/loop"
)

// TestWakeEndsNextSleep: a Wake without a Sleep ends the next Sleep, although the
// background poller has woken up for it before. A caller needs that if its op is
// completed while it is about to sleep.
func TestWakeEndsNextSleep(t *testing.T) {
	h, err := New(Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	for range 20 {
		turns := h.Stats().Turns
		h.Wake()
		testenv.WaitUntil(t, "the poller runs a turn for it", func() bool { return h.Stats().Turns > turns })
		slept := make(chan error, 1)
		go func() { slept <- h.Sleep(time.Time{}) }()
		select {
		case err := <-slept:
			if err != nil {
				t.Fatal(err)
			}
			h.Turn()
		case <-time.After(testenv.Patience):
			t.Fatal("Sleep does not end: its Wake is lost")
		}
	}
}

// A countingHost wraps a host, as a program may do.
type countingHost struct {
	*Host
	sleeps atomic.Int64
}

func (c *countingHost) Sleep(deadline time.Time) error {
	c.sleeps.Add(1)
	return c.Host.Sleep(deadline)
}

// A transport that wraps a host is driven by the methods of the wrapper.
func TestWrappedHostIsDrivenByItsMethods(t *testing.T) {
	h, err := New(Config{})
	if err != nil {
		t.Fatal(err)
	}
	wrapped := &countingHost{Host: h}
	lib := api.New(wrapped, api.Config{})
	defer lib.Exit()
	ctx, cancel := context.WithCancel(t.Context())
	waited := make(chan error, 1)
	go func() {
		_, err := lib.WaitNext(ctx, make([]api.Completion, 1))
		waited <- err
	}()
	testenv.WaitUntil(t, "the waiter sleeps in the wrapper", func() bool { return wrapped.sleeps.Load() > 0 })
	cancel()
	if err := <-waited; !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}

// When the leader has its completion and does not wait again, a follower gets its own packet
// without a delay. In a synctest bubble no time may pass.
func TestFollowerLeadsAfterLeaderHasLeft(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		tk, _, _ := newConnPair(t, Config{})
		ln, err := tk.server.Net().Listen("tcp4", ":8")
		tk.must(err)
		var near [2]api.QD
		var far [2]net.Conn
		for i := range near {
			near[i], err = tk.client.Socket(api.TCP4)
			tk.must(err)
			connect, err := tk.client.Connect(near[i], netip.MustParseAddrPort("10.0.0.2:8"))
			tk.must(err)
			tk.wait(tk.client, connect)
			far[i], err = ln.Accept()
			tk.must(err)
		}
		read := make(chan int, 2)
		for i, c := range far {
			go func() {
				_, err := c.Read(make([]byte, 64))
				if err != nil {
					t.Error(err)
				}
				read <- i
			}()
			synctest.Wait() // the first one sleeps, the second is parked
		}
		for i := range near {
			begin := time.Now()
			tk.push(tk.client, near[i])
			if n := <-read; n != i {
				t.Errorf("reader %d, want %d", n, i)
			}
			if d := time.Since(begin); d > 0 {
				t.Errorf("reader %d had to wait for %v", i, d)
			}
		}
		tk.must(tk.client.Exit())
		tk.must(tk.server.Exit())
	})
}

// If Sleep finds work while another goroutine is in a turn, it waits for the end of the turn. It
// must not try again and again, because the turn may need the processor.
func TestSleepWaitsForTheTurn(t *testing.T) {
	h, err := New(Config{})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	if err := h.Sleep(time.Now()); err != nil { // the poller naps now
		t.Fatal(err)
	}
	h.own.loop.Lock()
	h.own.loop.Request(loop.Receive)
	slept := make(chan error, 1)
	go func() { slept <- h.Sleep(time.Time{}) }()
	select {
	case <-slept:
		t.Error("Sleep has ended, and the turn has not")
		h.own.loop.Unlock()
		return
	case <-time.After(20 * time.Millisecond):
	}
	testenv.WaitUntil(t, "a goroutine that waits for a turn does not count as asleep, since turns may defer work to it", func() bool {
		return !h.own.loop.LeaderSleeps()
	})
	h.own.loop.Unlock()
	h.Wake() // the poller may have run the turn before, and left no work
	select {
	case err := <-slept:
		if err != nil {
			t.Error(err)
		}
	case <-time.After(testenv.Patience):
		t.Error("the turn has ended, and Sleep has not")
	}
}

// A device may delay a packet that a caller sends while the leader sleeps. The leader has to wake up
// for that packet.
func TestDelayedPacketEndsSleep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const delay = 5 * time.Millisecond
		near, far, err := loopback.Pair(loopback.Config{})
		if err != nil {
			t.Fatal(err)
		}
		slow := wrap.Inject(near, wrap.InjectOptions{Faults: wrap.Faults{Delay: delay}})
		a := host(t, Config{}, "a", slow, "10.0.0.1/24")
		b := host(t, Config{}, "b", far, "10.0.0.2/24")
		client, server := datagrams(t, a, b, "10.0.0.2:7") // a segment would arm a timer, which wakes too
		time.Sleep(time.Second)
		begin := time.Now()
		ok(t, a, api.Request{Kind: api.KindWrite, Sock: client, Batch: messages(1, 10, "10.0.0.2:7")})
		receive(t, b, server, 1)
		if d := time.Since(begin); d != delay {
			t.Errorf("the datagram has arrived after %v, want %v", d, delay)
		}
	})
}
