package server_test

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/server"
)

// A room adds the requests "join" and "say" to lines. A member's State is its place in the log.
type room struct {
	mu      sync.Mutex
	log     []string
	members []*server.Conn
}

func (r *room) server() *server.Server { return &server.Server{Handler: r.handle, OnWake: r.onWake} }

func (r *room) say(text string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.log = append(r.log, text)
	for _, c := range r.members {
		c.Wake()
	}
}

func (r *room) member(i int) *server.Conn {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.members[i]
}

func (r *room) handle(c *server.Conn, in []byte) (int, error) {
	n, err := lines(c, in)
	if text, ok := strings.CutPrefix(string(in[:n]), "say "); ok {
		r.say(text)
	} else if text == "join\n" {
		r.mu.Lock()
		defer r.mu.Unlock()
		r.members = append(r.members, c)
		c.State = new(int)
		c.Wake()
	}
	return n, err
}

// onWake sends one message at a time, and its farewell takes a second.
func (r *room) onWake(c *server.Conn, isLast bool) error {
	next, isMember := c.State.(*int)
	if !isMember {
		return nil
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if *next < len(r.log) {
		io.WriteString(c, r.log[*next])
		*next++
	}
	if *next < len(r.log) {
		c.Wake()
	}
	if isLast {
		c.Go(func(_ context.Context, w io.Writer) error {
			time.Sleep(time.Second)
			_, err := io.WriteString(w, "bye\n")
			return err
		})
	}
	return nil
}

// Every member gets every message in order, between its own slow responses, and then a farewell.
func TestWake(t *testing.T) {
	forEachVersion(t, func(t *testing.T, version uint16) {
		var room room
		r := start(t, room.server(), ringtail.Config{Cores: 2, Faults: "drop=3%,delay=5ms"}, version)
		const members, each = 8, 20
		var conns []net.Conn
		var clients sync.WaitGroup
		for id := range members {
			c := r.dial("join\n")
			conns = append(conns, c)
			clients.Go(func() {
				for i := range each {
					fmt.Fprintf(c, "say %d %d\nslow x\n", id, i)
				}
				r.expectMessages(c, (members+1)*each)
			})
		}
		clients.Wait()
		closeWrite(conns[0])
		r.expectLast(conns[0], "bye\n")
		r.expectClose(nil)
		for _, c := range conns[1:] {
			clients.Go(func() { r.expectLast(c, "bye\n") })
		}
		if err := r.stop(); err != nil {
			t.Error(err)
		}
		clients.Wait()
		room.say("to nobody")
		room.member(0).Abort(nil)
	})
}

func (r *rig) expectMessages(c net.Conn, lines int) {
	in, next := bufio.NewReader(c), map[int]int{}
	for range lines {
		line, _ := in.ReadString('\n')
		if line == "slow:x\n" {
			continue
		}
		var from, i int
		if _, err := fmt.Sscan(line, &from, &i); err != nil || i != next[from] {
			r.Errorf("got %q after %v", line, next)
			return
		}
		next[from]++
	}
}

// Requests that always call Go do not keep a wake waiting.
func TestWakeGetsItsTurn(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var room room
		r := start(t, room.server(), ringtail.Config{}, 0)
		c := r.dial("join\nslow a\nslow b\n")
		r.expect(c, "slow:")
		room.say("news\n")
		r.expect(c, "a\nnews\nslow:b\n")
	})
}

// OnWake waits for a client that does not read, as Handler does.
func TestWakeWaitsForTheLastResponse(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var wakes atomic.Int32
		s := &server.Server{OnWake: func(*server.Conn, bool) error { wakes.Add(1); return nil }}
		s.Handler = func(c *server.Conn, in []byte) (int, error) {
			c.Wake()
			return lines(c, in)
		}
		r := start(t, s, ringtail.Config{ReadBuffer: 8 << 10, WriteBuffer: 8 << 10}, 0)
		c := r.dialSlow("big 200000\n")
		time.Sleep(time.Second)
		if n := wakes.Load(); n != 0 {
			t.Errorf("OnWake was called %d times behind an unsent response", n)
		}
		r.expect(c, tail)
		synctest.Wait()
		if n := wakes.Load(); n != 1 {
			t.Errorf("OnWake was called %d times after the response", n)
		}
	})
}

func TestAbort(t *testing.T) {
	forEachVersion(t, func(t *testing.T, version uint16) {
		var room room
		r := start(t, room.server(), ringtail.Config{}, version)
		begin := time.Now()
		for i, request := range []string{"", "hang\n", "stream 10000000\n"} {
			c := r.dial("join\n" + request)
			synctest.Wait()
			room.member(i).Abort(errRefused)
			r.expectClose(errRefused)
			if _, err := io.Copy(io.Discard, c); !errors.Is(err, syscall.ECONNRESET) {
				t.Errorf("%q: the client has got %v", request, err)
			}
		}
		if got := time.Since(begin); got > time.Second {
			t.Errorf("the closes took %v", got)
		}
	})
}

// The messages for all clients together need ten times the limit.
func TestLargeBroadcastClosesNobody(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var room room
		s := room.server()
		s.MaxBufferedBytes = 4 << 20
		r := start(t, s, ringtail.Config{Faults: "delay=20ms"}, 0)
		text := string(pattern(300_000))
		var clients sync.WaitGroup
		for range 80 {
			c := r.dial("join\n")
			clients.Go(func() { r.expect(c, text) })
		}
		room.say(text)
		clients.Wait()
		r.expectCloses(0)
	})
}

// The test runs in real time, because such a connection stops virtual time.
func TestConnectionThatAlwaysWakesItself(t *testing.T) {
	for _, device := range []string{"", "kernel:"} {
		for _, size := range []int{0, 1, 40_000} {
			t.Run(fmt.Sprint(strings.TrimSuffix(device, ":"), size), func(t *testing.T) {
				var wakes atomic.Int64
				r := start(t, &server.Server{
					Handler: func(c *server.Conn, in []byte) (int, error) {
						if in[0] == '!' {
							c.Wake()
						}
						return lines(c, in)
					},
					OnWake: func(c *server.Conn, isLast bool) error {
						wakes.Add(1)
						c.Wake()
						_, err := c.Write(longResponse[:size])
						return err
					},
				}, ringtail.Config{HAL: device}, 0)
				spinning, other := r.dial("!\n"), r.dial("")
				var reader sync.WaitGroup
				reader.Go(func() { io.Copy(io.Discard, spinning) })
				for i := 0; (i < 5 || wakes.Load() < 100) && !t.Failed(); i++ {
					io.WriteString(other, "echo a\n")
					r.expect(other, "a\n")
				}
				io.WriteString(spinning, "quit\n")
				reader.Wait()
			})
		}
	}
}

// A feed that always has more to send still gets its last call.
func TestBusyFeedEnds(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var room room
		s := room.server()
		s.OnWake = func(c *server.Conn, _ bool) error {
			c.Wake()
			c.Go(func(context.Context, io.Writer) error {
				time.Sleep(time.Second)
				return nil
			})
			return nil
		}
		r := start(t, s, ringtail.Config{}, 0)
		halfClosed := r.dial("join\n")
		r.dial("join\n")
		time.Sleep(time.Minute)
		closeWrite(halfClosed)
		r.expectClose(nil)
		if err := r.stop(); err != nil {
			t.Error(err)
		}
	})
}

func TestOnlyAcknowledgedHeartbeatsAreProgress(t *testing.T) {
	inVirtualTime(t, func(t *testing.T) {
		var room room
		s := room.server()
		s.IdleTimeout = 10 * time.Second
		r := start(t, s, ringtail.Config{ReadBuffer: 8 << 10, WriteBuffer: 256 << 10}, 0)
		r.dial("join\nbig 40000\n") // fills the client's window
		healthy := r.dial("join\n")
		for range 10 {
			time.Sleep(5 * time.Second)
			room.say("ping\n")
			r.expect(healthy, "ping\n")
		}
		r.expectCloses(1)
	})
}
