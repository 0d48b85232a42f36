package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/coder/websocket"
	"go.uber.org/goleak"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/ringtailtest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const (
	wire     = "loopback:chat" // connects the hosts of one call of synctest.Test
	lossy    = "drop=5%,delay=10ms,rate=10mbit"
	lossless = "delay=10ms,rate=10mbit"
)

// A rig is a running chat, and a host for its clients.
type rig struct {
	*testing.T
	host *ringtail.Host
	stop func()
}

// testChat runs test in virtual time.
func testChat(t *testing.T, faults string, test func(rig)) {
	synctest.Test(t, func(t *testing.T) {
		host := clientHost(t)
		stop := startChat(t, "--hal", wire, "--addr", "10.0.0.1/24", "--faults", faults, "--seed", "1", "--verbose")
		test(rig{t, host, stop})
	})
}

// clientHost opens the clients' host on the wire, until the test ends. Only a test of run needs it,
// because run opens its own host from flags. Other tests get their hosts from package ringtailtest.
func clientHost(t *testing.T) *ringtail.Host {
	t.Helper()
	host, err := ringtail.Open(ringtail.Config{
		HAL:    wire,
		Addrs:  []netip.Prefix{netip.MustParsePrefix("10.0.0.2/24")},
		Logger: slog.New(slog.NewTextHandler(t.Output(), &slog.HandlerOptions{Level: slog.LevelWarn})),
	})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { host.Close() })
	return host
}

// startChat runs the program until stop is called or the test ends, and returns once it listens.
// The program logs a handler's panic, and with --verbose its error, on standard error. Neither
// fails the test by itself, so go test -v may be needed to see them.
func startChat(t *testing.T, args ...string) (stop func()) {
	t.Helper()
	ctx, stop := context.WithCancel(context.Background())
	output, stdout := io.Pipe()
	done := make(chan error, 1)
	go func() {
		done <- run(ctx, args, stdout)
		stdout.Close()
	}()
	t.Cleanup(func() {
		stop()
		select {
		case err := <-done:
			if err != nil {
				t.Errorf("the program has failed: %v", err)
			}
		case <-time.After(time.Minute):
			t.Error("the program does not stop: a handler may be blocked")
		}
	})
	if !bufio.NewScanner(output).Scan() {
		t.Fatal("the program has ended before it was ready")
	}
	go io.Copy(io.Discard, output)
	return stop
}

func (t rig) check(err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// deadline turns a hang into a failure. It is shorter than pingInterval, because a ping also sends
// the backlog, which would hide a missing call of Wake.
func (t rig) deadline() context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), pingInterval/2)
	t.Cleanup(cancel)
	return ctx
}

func (t rig) join() *websocket.Conn {
	t.Helper()
	web := &http.Client{Transport: &http.Transport{DialContext: t.host.Net().DialContext}}
	c, _, err := websocket.Dial(t.deadline(), "ws://10.0.0.1/chat", &websocket.DialOptions{HTTPClient: web})
	t.check(err)
	t.Cleanup(func() { c.CloseNow() })
	return c
}

func (t rig) send(c *websocket.Conn, text string) {
	t.Helper()
	t.check(c.Write(t.deadline(), websocket.MessageText, []byte(text)))
}

func (t rig) expect(c *websocket.Conn, want string) {
	t.Helper()
	_, got, err := c.Read(t.deadline())
	if err != nil || string(got) != want {
		t.Fatalf("got %.40q and %v, want %.40q", got, err, want)
	}
}

func (t rig) expectClose(c *websocket.Conn, want websocket.StatusCode) {
	t.Helper()
	_, _, err := c.Read(t.deadline())
	if websocket.CloseStatus(err) != want {
		t.Fatalf("got %v, want %v", err, want)
	}
}

func (t rig) expectReset(c *websocket.Conn) {
	t.Helper()
	err := c.Write(t.deadline(), websocket.MessageText, nil)
	if !errors.Is(err, syscall.ECONNRESET) {
		t.Fatalf("got %v, want a reset", err)
	}
}

func TestBurstReachesEveryClientInOrder(t *testing.T) {
	testChat(t, lossy, func(t rig) {
		clients := []*websocket.Conn{t.join(), t.join(), t.join()}
		for i := range maxBacklog {
			t.send(clients[0], fmt.Sprint(i))
		}
		for i := range maxBacklog {
			for _, c := range clients {
				t.expect(c, fmt.Sprint(i))
			}
		}
		if t.host.Stats().TCP.Retransmits == 0 {
			t.Error("the link has lost nothing")
		}
		for _, c := range clients {
			t.check(c.Close(websocket.StatusNormalClosure, ""))
		}
		time.Sleep(time.Minute) // the retransmissions of a lost FIN could outlast stopTimeout
	})
}

// With an MTU of 88, a segment carries at most 36 bytes, so the link splits the upgrade and the frames.
func TestSplitMessages(t *testing.T) {
	synctest.Test(t, func(bubble *testing.T) {
		t := rig{T: bubble, host: clientHost(bubble)}
		startChat(bubble, "--hal", wire, "--addr", "10.0.0.1/24", "--faults", lossless, "--mtu", "88")
		c := t.join()
		for _, size := range []int{30, 31, 200} {
			text := strings.Repeat("x", size)
			t.send(c, text)
			t.expect(c, text)
		}
	})
}

func TestFastSenderIsThrottled(t *testing.T) {
	testChat(t, lossless, func(t rig) {
		c := t.join()
		start := time.Now()
		for range 5 * messagesPerSecond {
			t.send(c, "hello")
		}
		for range 5 * messagesPerSecond {
			t.expect(c, "hello")
		}
		if got := time.Since(start).Round(time.Second); got != 4*time.Second {
			t.Errorf("the messages took %v, want a burst and four seconds", got)
		}
	})
}

func TestRoomForgetsStalledAndClosedClients(t *testing.T) {
	ringtailtest.Link{}.Run(t, func(bubble *testing.T, network *ringtailtest.Network) {
		chat := network.Host("chat") // the first host has the address 10.0.0.1
		t := rig{T: bubble, host: network.Host("clients")}
		room := newRoom()
		s := newServer(room)
		_, err := s.Listen(chat.LibOS(), netip.MustParseAddrPort("[::]:80"))
		t.check(err)
		ctx, stop := context.WithCancel(t.Context())
		served := make(chan error, 1)
		go func() { served <- s.Serve(ctx) }()
		defer stop()

		healthy := t.join()
		stalled := t.join()
		for range 4000 { // TCP's buffers hold about half of them
			room.broadcast([]byte(longest))
			t.expect(healthy, longest)
		}
		time.Sleep(time.Second)
		t.expectReset(stalled)

		t.check(healthy.Close(websocket.StatusNormalClosure, ""))
		stop()
		t.check(<-served)
		if len(room.backlogs) > 0 {
			t.Errorf("%d clients are still in the room", len(room.backlogs))
		}
	})
}

func TestOnlyClientsThatAnswerPingsStay(t *testing.T) {
	testChat(t, lossless, func(t rig) {
		silent := t.join()
		healthy := t.join()
		healthy.CloseRead(t.Context()) // answers pings
		time.Sleep(10 * silenceTimeout)
		t.check(healthy.Ping(t.deadline()))
		t.expectReset(silent)
	})
}

func TestLongMessageClosesOnlyItsSender(t *testing.T) {
	testChat(t, lossless, func(t rig) {
		sender := t.join()
		other := t.join()
		t.send(sender, longest+"x")
		t.expectClose(sender, websocket.StatusMessageTooBig)
		t.send(other, longest)
		t.expect(other, longest)
	})
}

func TestStopSendsBacklogAndGoingAway(t *testing.T) {
	testChat(t, lossless, func(t rig) {
		incomplete, err := t.host.Net().Dial("tcp", "10.0.0.1:80")
		t.check(err)
		defer incomplete.Close()
		_, err = io.WriteString(incomplete, handshake)
		t.check(err)
		sender := t.join()
		other := t.join()
		for range messagesPerSecond + 1 { // the throttle keeps the last message in the backlog
			t.send(sender, "hello")
		}
		time.Sleep(time.Second / messagesPerSecond / 2)

		t.stop()
		for _, c := range []*websocket.Conn{sender, other} {
			for range messagesPerSecond + 1 {
				t.expect(c, "hello")
			}
			t.expectClose(c, websocket.StatusGoingAway)
		}
		if got, err := io.ReadAll(incomplete); len(got) > 0 || err != nil {
			t.Errorf("a client without a handshake got %q and %v", got, err)
		}
	})
}
