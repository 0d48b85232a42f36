package main

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/netip"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"go.uber.org/goleak"

	"github.com/ringtail-net/ringtail/examples/internal/exampletest"
	"github.com/ringtail-net/ringtail/internal/testutil/echotest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

// connect starts the server and returns a function that connects to it.
func connect(t *testing.T, args ...string) func() net.Conn {
	wire := exampletest.NewWire(t)
	wire.Start("10.0.0.1/24", run, args...)
	host := wire.Host("10.0.0.2/24")
	return func() net.Conn {
		t.Helper()
		c, err := host.Net().Dial("tcp", "10.0.0.1:6379")
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		c.SetDeadline(time.Now().Add(exampletest.Patience))
		return c
	}
}

func TestServer(t *testing.T) {
	dial := connect(t)
	a, b := dial(), dial()
	fmt.Fprint(a, "SET colour gre")
	fmt.Fprint(b, "PING\r\n")
	expect(t, b, "+PONG\r\n")
	fmt.Fprint(a, "en\r\nGET colour\r\n")
	expect(t, a, "+OK\r\n$5\r\ngreen\r\n")
	fmt.Fprint(b, "GET colour\nDEL colour taste\nGET colour\nQUIT\n")
	expect(t, b, "$5\r\ngreen\r\n:1\r\n$-1\r\n+OK\r\n")
	expectEOF(t, b)
}

// The growing key moves the places at which the link splits the requests.
func TestSplitMessages(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		wire := exampletest.NewWire(t)
		host := wire.SplittingHost("10.0.0.2/24")
		wire.Start("10.0.0.1/24", run)
		c, err := host.Net().Dial("tcp", "10.0.0.1:6379")
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		c.SetDeadline(time.Now().Add(time.Minute))
		for n := range 40 {
			key := strings.Repeat("k", 1+n)
			fmt.Fprint(c, setRequest(key, "green"), "GET "+key+"\r\n")
			expect(t, c, "+OK\r\n"+bulk("green"))
		}
	})
}

// Clients on both cores write at the same time, and then each reads the keys of all. The chance
// that 32 clients are on one core is 2^-31.
func TestCoresShareTheStore(t *testing.T) {
	dial := connect(t, "--cores", "2")
	clients := make([]net.Conn, 32)
	for i := range clients {
		clients[i] = dial()
	}
	var gets, values string
	for i, c := range clients {
		fmt.Fprintf(c, "SET all %d\nSET k%d %02d\n", i, i, i)
		gets, values = gets+fmt.Sprintf("GET k%d\n", i), values+fmt.Sprintf("$2\r\n%02d\r\n", i)
	}
	for _, c := range clients {
		expect(t, c, "+OK\r\n+OK\r\n")
	}
	for _, c := range clients {
		fmt.Fprint(c, gets)
		expect(t, c, values)
	}
}

func expect(t *testing.T, r io.Reader, want string) {
	t.Helper()
	got := make([]byte, len(want))
	if _, err := io.ReadFull(r, got); err != nil || string(got) != want {
		t.Fatalf("got %.100q, %v, want %.100q", got, err, want)
	}
}

// A client that sends all commands before it reads gets all answers in order, also if the
// answers are more than the server buffers.
func TestPipelining(t *testing.T) {
	c := connect(t)()
	value := strings.Repeat("v", 4000)
	go func() {
		w := bufio.NewWriter(c)
		fmt.Fprintf(w, "SET k %s\n", value)
		for i := range 5000 {
			fmt.Fprintf(w, "GET k\nGET %d\n", i)
		}
		fmt.Fprint(w, "QUIT\n")
		w.Flush()
	}()
	r := bufio.NewReader(c)
	expect(t, r, "+OK\r\n")
	for range 5000 {
		expect(t, r, "$4000\r\n"+value+"\r\n$-1\r\n")
	}
	expect(t, r, "+OK\r\n")
}

// With one slot, the second client is served after the first has closed.
func TestClientLimit(t *testing.T) {
	dial := connect(t, "--clients", "1")
	for range 5 {
		first, second := dial(), dial()
		fmt.Fprint(second, "PING\n")
		fmt.Fprint(first, "PING\n")
		expect(t, first, "+PONG\r\n")
		first.Close()
		expect(t, second, "+PONG\r\n")
		second.Close()
	}
}

// After a signal, a client gets EOF and not a reset.
func TestShutdown(t *testing.T) {
	wire := exampletest.NewWire(t)
	host := wire.Host("10.0.0.2/24")
	stop := wire.Start("10.0.0.1/24", run, "--cores", "2")
	c, err := host.Net().Dial("tcp", "10.0.0.1:6379")
	if err != nil {
		t.Fatal(err)
	}
	defer c.Close()
	fmt.Fprint(c, "PING\n")
	expect(t, c, "+PONG\r\n")
	stop()
	expectEOF(t, c)
}

func expectEOF(t *testing.T, r io.Reader) {
	t.Helper()
	if n, err := r.Read(make([]byte, 1)); n != 0 || err != io.EOF {
		t.Errorf("read %d bytes, %v; want EOF", n, err)
	}
}

func TestBusyClients(t *testing.T) {
	exampletest.SkipInSearch(t)
	synctest.Test(t, func(t *testing.T) {
		wire := exampletest.NewWire(t)
		client := wire.Host("10.0.0.2/24")
		wire.Start("10.0.0.1/24", run)
		if err := echotest.BusyClients(t.Context(), client.LibOS(), netip.MustParseAddrPort("10.0.0.1:6379"), "PING\n"); err != nil {
			t.Error(err)
		}
	})
}

func TestLostDeviceEndsTheService(t *testing.T) {
	exampletest.LoseDevice(t, run)
}
