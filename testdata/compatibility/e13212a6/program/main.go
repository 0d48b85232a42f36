// Command program uses every exported name of package server, as programs did at commit e13212a6.
// It is never edited, and prints output.txt.
//
// Each step waits for the one before it, so the output depends neither on frames nor on the order
// of completions. Each limit is reached by a single client, because a later release may choose
// differently among several clients.
package main

import (
	"bufio"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"os"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/server"
)

var serverHost, clientHost *ringtail.Host

func main() {
	time.AfterFunc(2*time.Minute, func() { panic("the program hangs") })
	serverHost = openHost("10.0.0.1/24")
	defer serverHost.Close()
	clientHost = openHost("10.0.0.2/24")
	defer clientHost.Close()

	showRequests()
	showEnds()
	showTLS()
	showMaxConnsPerListener()
	showLimitsOnBytes()
	showIdleTimeout()
	showStop()
	showStopTimeout()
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
	case errors.Is(err, io.EOF):
		return "io.EOF"
	case errors.Is(err, errRefused):
		return "the service's error"
	case errors.Is(err, syscall.EMSGSIZE):
		return "EMSGSIZE"
	case errors.Is(err, syscall.ENOBUFS):
		return "ENOBUFS"
	case errors.Is(err, os.ErrDeadlineExceeded):
		return "os.ErrDeadlineExceeded"
	}
	return "another error"
}

// A service is a server that is running.
type service struct {
	addr   netip.AddrPort
	cancel context.CancelFunc
	closed chan error // receives the errors of OnClose
	served chan error // receives the error of Serve
}

// start runs s on a free port, and collects the reasons for its closes.
func start(s *server.Server) *service {
	v := &service{closed: make(chan error, 8)}
	s.OnClose = func(_ *server.Conn, err error) { v.closed <- err }
	v.addr = must(s.Listen(serverHost.LibOS(), netip.MustParseAddrPort("10.0.0.1:0")))
	v.serve(s)
	return v
}

func (v *service) serve(s *server.Server) {
	ctx := context.WithValue(context.Background(), valueKey{}, "the value of Serve's context")
	ctx, v.cancel = context.WithCancel(ctx)
	v.served = make(chan error)
	go func() { v.served <- s.Serve(ctx) }()
}

func (v *service) printClose() {
	err := <-v.closed
	fmt.Println("  OnClose:", describe(err))
}

func (v *service) stop() {
	v.cancel()
	err := <-v.served
	fmt.Println("  Serve:", describe(err))
}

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
