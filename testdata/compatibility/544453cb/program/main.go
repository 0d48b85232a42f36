// Command program uses the wakes, the aborts, the socket options and the counters of package
// server, as programs did at commit 544453cb. It is never edited, and prints output.txt.
//
// Each step waits for the one before it, so the output depends neither on frames nor on the order
// of completions. It does not show how many wakes share a call, or what a client sees of a
// connection that the server has cut off.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/server"
)

var serverHost, clientHost *ringtail.Host

var errRefused = errors.New("refused")

func main() {
	time.AfterFunc(2*time.Minute, func() { panic("the program hangs") })
	serverHost = openHost("10.0.0.1/24")
	defer serverHost.Close()
	clientHost = openHost("10.0.0.2/24")
	defer clientHost.Close()

	showCounters() // first, because the counters are the totals of a host
	showWakes()
	showErrorsOfOnWake()
	showLastWakes()
	showWakeWithoutOnWake()
	showAborts()
	showAbortOfGo()
	showOptions()
}

func check(err error) {
	if err != nil {
		panic(err)
	}
}

func must[T any](v T, err error) T {
	check(err)
	return v
}

func openHost(addr string) *ringtail.Host {
	host := must(ringtail.Open(ringtail.Config{
		HAL:    "loopback:program",
		Addrs:  []netip.Prefix{netip.MustParsePrefix(addr)},
		Strict: true,
	}))
	check(host.Ready(context.Background()))
	return host
}

// describe names an error by what it wraps, because the text of an error may change.
func describe(err error) string {
	switch {
	case err == nil:
		return "nil"
	case errors.Is(err, errRefused):
		return "the service's error"
	case errors.Is(err, net.ErrClosed):
		return "net.ErrClosed"
	case errors.Is(err, syscall.ENOPROTOOPT):
		return "ENOPROTOOPT"
	}
	return "another error"
}

var anyPort = netip.MustParseAddrPort("10.0.0.1:0")

// A service is a server that is running.
type service struct {
	addr   netip.AddrPort
	ctx    context.Context // of Serve
	cancel context.CancelFunc
	opened chan *server.Conn // receives the connections of OnOpen
	closed chan error        // receives the errors of OnClose
	served chan error        // receives the error of Serve
}

// start runs s on a free port, and collects its connections and the reasons for its closes.
func start(s *server.Server) *service {
	v := newService(s)
	v.addr = must(s.Listen(serverHost.LibOS(), anyPort))
	v.serve(s)
	return v
}

func newService(s *server.Server) *service {
	v := &service{opened: make(chan *server.Conn, 8), closed: make(chan error, 8), served: make(chan error)}
	v.ctx, v.cancel = context.WithCancel(context.Background())
	s.OnOpen = func(c *server.Conn) error {
		v.opened <- c
		return nil
	}
	s.OnClose = func(_ *server.Conn, err error) { v.closed <- err }
	return v
}

func (v *service) serve(s *server.Server) {
	go func() { v.served <- s.Serve(v.ctx) }()
}

// connect returns both ends of a new connection.
func (v *service) connect() (client, *server.Conn) {
	return dial(v.addr), <-v.opened
}

func (v *service) printClose() {
	fmt.Println("  OnClose:", describe(<-v.closed))
}

func (v *service) stop() {
	v.cancel()
	check(<-v.served)
}

func echo(c *server.Conn, in []byte) (int, error) { return c.Write(in) }

// A client sends and receives lines.
type client struct {
	net.Conn
	lines *bufio.Reader
}

func dial(addr netip.AddrPort) client {
	conn := must(clientHost.Net().Dial("tcp", addr.String()))
	return client{conn, bufio.NewReader(conn)}
}

func (c client) send(text string) { must(io.WriteString(c, text)) }

func (c client) printLine() {
	line := must(c.lines.ReadString('\n'))
	fmt.Printf("  received %q\n", line)
}

// printRest prints all that arrives before the server's EOF, and closes the connection.
func (c client) printRest() {
	defer c.Close()
	rest := must(io.ReadAll(c.lines))
	fmt.Printf("  received %q and EOF\n", rest)
}

// awaitEnd waits until the server has closed or reset the connection.
func (c client) awaitEnd() {
	io.Copy(io.Discard, c)
	c.Close()
}
