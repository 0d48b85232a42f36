package api_test

import (
	"errors"
	"net"
	"os"
	"sync"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack"
)

// A manualClock is a stub with a clock that the test moves.
type manualClock struct {
	stub
	mu    sync.Mutex
	now   time.Time
	onNow func() // called by Now
	armed []*manualTimer
}

type manualTimer struct {
	c    *manualClock
	when time.Time
	f    func()
}

func (c *manualClock) Now() time.Time {
	c.mu.Lock()
	now, asked := c.now, c.onNow
	c.onNow = nil
	c.mu.Unlock()
	if asked != nil {
		asked()
	}
	return now
}

func (c *manualClock) AfterFunc(d time.Duration, f func()) api.Timer {
	c.mu.Lock()
	defer c.mu.Unlock()
	t := &manualTimer{c, c.now.Add(d), f}
	c.armed = append(c.armed, t)
	return t
}

func (t *manualTimer) Stop() bool {
	t.c.mu.Lock()
	defer t.c.mu.Unlock()
	for i, a := range t.c.armed {
		if a == t {
			t.c.armed = append(t.c.armed[:i], t.c.armed[i+1:]...)
			return true
		}
	}
	return false
}

// step changes the time, in either direction, and calls the timers that are due.
func (c *manualClock) step(d time.Duration) {
	c.mu.Lock()
	c.now = c.now.Add(d)
	now, armed := c.now, c.armed
	c.armed = nil
	var due []*manualTimer
	for _, t := range armed {
		if t.when.After(now) {
			c.armed = append(c.armed, t)
		} else {
			due = append(due, t)
		}
	}
	c.mu.Unlock()
	for _, t := range due {
		t.f()
	}
}

func (c *manualClock) timers() int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.armed)
}

// Deadlines are times of the transport's clock, not of the wall clock.
func TestDeadlineByTheTransportsClock(t *testing.T) {
	clock := &manualClock{now: time.Date(1999, 12, 31, 0, 0, 0, 0, time.UTC)}
	l := api.New(clock, api.Config{})
	defer l.Exit()
	c := must1(l.Net().ListenPacket("udp", "127.0.0.1:0"))
	clock.stub.mu.Lock()
	clock.hold = true
	clock.stub.mu.Unlock()
	read := func() chan error {
		err := make(chan error, 1)
		go func() {
			_, _, e := c.ReadFrom(make([]byte, 1))
			err <- e
		}()
		return err
	}
	pending := func(what string, err chan error) {
		t.Helper()
		select {
		case e := <-err:
			t.Fatalf("%s: the read ended: %v", what, e)
		case <-time.After(5 * time.Millisecond):
		}
	}
	over := func(what string, err chan error) {
		t.Helper()
		netTest{T: t}.fails(what, <-err, os.ErrDeadlineExceeded, true)
	}
	must(c.SetReadDeadline(clock.Now().Add(time.Hour))) // long ago by the wall clock
	err := read()
	pending("an hour to go", err)
	clock.step(59 * time.Minute)
	pending("a minute to go", err)
	clock.step(-24 * time.Hour)
	pending("the clock was put back", err)
	clock.step(24*time.Hour + time.Minute)
	over("an hour later", err)
	over("still", read())
	must(c.SetReadDeadline(clock.Now().Add(time.Second)))
	err = read()
	pending("a second to go", err)
	clock.step(365 * 24 * time.Hour)
	over("the clock was put forward", err)
	must(c.SetReadDeadline(clock.Now()))
	over("now", read())
	if n := clock.timers(); n != 0 {
		t.Errorf("%d timers are left", n)
	}
}

// net/http sets these deadlines for each request. They share one timer, which still ends a read at the last of them.
func TestDeadlinesOfARequestKeepTheTimer(t *testing.T) {
	clock := &manualClock{now: time.Now()}
	l := api.New(clock, api.Config{})
	defer l.Exit()
	c := must1(l.Net().ListenPacket("udp", "127.0.0.1:0"))
	expired := func() bool {
		_, _, err := c.ReadFrom(make([]byte, 1))
		return os.IsTimeout(err)
	}
	must(c.SetReadDeadline(clock.Now().Add(time.Minute)))
	first := clock.armed[0]
	clock.step(time.Second)
	for _, at := range []time.Time{{}, time.Unix(1, 0), {}, clock.Now().Add(time.Minute)} {
		if must(c.SetReadDeadline(at)); expired() != (at.Unix() == 1) || clock.timers() != 1 || clock.armed[0] != first {
			t.Fatalf("with the deadline %v a read fails: %v, or the timer has changed", at, expired())
		}
	}
	if clock.step(59 * time.Second); expired() {
		t.Error("the first deadline has ended a read")
	}
	if clock.step(time.Second); !expired() || clock.timers() != 0 {
		t.Error("the last deadline has not ended a read, or has left a timer")
	}
}

// A deadline that is set while the connection is closed leaves no timer behind.
func TestDeadlineRacesWithClose(t *testing.T) {
	clock := &manualClock{now: time.Now()}
	l := api.New(clock, api.Config{})
	defer l.Exit()
	for name, set := range map[string]func(net.Conn, time.Time) error{
		"SetDeadline": net.Conn.SetDeadline, "SetReadDeadline": net.Conn.SetReadDeadline, "SetWriteDeadline": net.Conn.SetWriteDeadline,
	} {
		c := must1(l.Net().Dial("tcp", "127.0.0.1:1"))
		at := clock.Now().Add(time.Hour)
		clock.mu.Lock()
		clock.onNow = func() { must(c.Close()) } // during SetReadDeadline
		clock.mu.Unlock()
		if err := set(c, at); err != nil && !errors.Is(err, net.ErrClosed) {
			t.Errorf("%s: %v", name, err)
		}
		if err := c.Close(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("%s: it was not closed meanwhile: %v", name, err)
		}
		if n := clock.timers(); n != 0 {
			t.Errorf("%s: %d timers are left", name, n)
		}
	}
}

// A host with a clock of its own (Config.Sim) keeps deadlines by it.
func TestDeadlineByTheHostsClock(t *testing.T) {
	var mu sync.Mutex
	now := time.Date(2100, 1, 1, 0, 0, 0, 0, time.UTC)
	step := func(d time.Duration) {
		mu.Lock()
		defer mu.Unlock()
		now = now.Add(d)
	}
	h := must1(newHost(stack.Config{Sim: &stack.Sim{Now: func() time.Time {
		mu.Lock()
		defer mu.Unlock()
		return now
	}}}))
	l := api.New(h, api.Config{})
	defer l.Exit()
	c := must1(l.Net().ListenPacket("udp", "127.0.0.1:0"))
	must(c.SetReadDeadline(h.Now().Add(time.Hour)))
	err := make(chan error, 1)
	go func() {
		_, _, e := c.ReadFrom(make([]byte, 1))
		err <- e
	}()
	for _, minutes := range []time.Duration{30, 29} {
		step(minutes * time.Minute)
		h.Turn()
		select {
		case e := <-err:
			t.Fatalf("too early: %v", e)
		case <-time.After(5 * time.Millisecond):
		}
	}
	step(time.Minute)
	h.Turn()
	netTest{T: t}.fails("ReadFrom", <-err, os.ErrDeadlineExceeded, true)
}

// advance moves the time without calling the timers that are due, like a host whose next turn
// has not begun yet.
func (c *manualClock) advance(d time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.now = c.now.Add(d)
}

// A deadline that has passed takes effect at once, even if the timer of an earlier deadline is due
// and has not run yet.
func TestPastDeadlineDoesNotWaitForLateTimer(t *testing.T) {
	clock := &manualClock{now: time.Now()}
	l := api.New(clock, api.Config{})
	defer l.Exit()
	stream := must1(l.Net().Dial("tcp", "127.0.0.1:1"))
	datagrams := must1(l.Net().ListenPacket("udp", "127.0.0.1:0"))
	listener := must1(l.Net().Listen("tcp", "127.0.0.1:0")).(*api.Listener)
	peer := &net.UDPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1}
	buf := make([]byte, 1)
	for _, test := range []struct {
		name   string
		socket interface{ SetDeadline(time.Time) error }
		call   func() error
	}{
		{"Read", stream, func() error { _, err := stream.Read(buf); return err }},
		{"Write", stream, func() error { _, err := stream.Write(buf); return err }},
		{"ReadFrom", datagrams, func() error { _, _, err := datagrams.ReadFrom(buf); return err }},
		{"WriteTo", datagrams, func() error { _, err := datagrams.WriteTo(buf, peer); return err }},
		{"Accept", listener, func() error { _, err := listener.Accept(); return err }},
	} {
		for _, cleared := range []bool{true, false} {
			must(test.socket.SetDeadline(clock.Now().Add(time.Second)))
			if cleared {
				must(test.socket.SetDeadline(time.Time{}))
			}
			clock.advance(2 * time.Second)
			must(test.socket.SetDeadline(clock.Now()))
			if err := test.call(); !errors.Is(err, os.ErrDeadlineExceeded) {
				t.Errorf("%s (earlier deadline cleared: %v): got %v, want a timeout", test.name, cleared, err)
			}
			clock.step(0)
		}
	}
}

// A dial that ends before its timeout leaves no timer behind.
func TestDialLeavesNoTimer(t *testing.T) {
	clock := &manualClock{now: time.Now()}
	l := api.New(clock, api.Config{})
	defer l.Exit()
	dialer := api.Dialer{Net: l.Net(), Timeout: time.Hour}
	must1(dialer.DialContext(ctx, "tcp", "127.0.0.1:1"))
	if n := clock.timers(); n != 0 {
		t.Errorf("%d timers are left", n)
	}
}
