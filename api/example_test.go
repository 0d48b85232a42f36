package api_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"log"
	"net/netip"
	"syscall"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
)

// An echo server on the queue API, and a client on the net API.
func Example() {
	host, err := ringtail.Open(ringtail.Config{}) // without a device, a host reaches only itself
	if err != nil {
		log.Fatal(err)
	}
	defer host.Close()
	lib := host.LibOS()

	ln, err := lib.Socket(api.TCP)
	if err != nil {
		log.Fatal(err)
	}
	if err := lib.Bind(ln, netip.MustParseAddrPort("[::]:7")); err != nil {
		log.Fatal(err)
	}
	if err := lib.Listen(ln, 4096); err != nil {
		log.Fatal(err)
	}
	ctx, stop := context.WithCancel(context.Background())
	done := make(chan error)
	go func() { done <- serveEcho(ctx, lib, ln) }()

	conn, err := host.Net().Dial("tcp", "127.0.0.1:7")
	if err != nil {
		log.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprint(conn, "hello, queue")
	conn.(api.HalfCloser).CloseWrite()
	echo, err := io.ReadAll(conn)
	if err != nil {
		log.Fatal(err)
	}
	fmt.Println(string(echo))

	stop()
	fmt.Println(<-done)
	// Output:
	// hello, queue
	// context canceled
}

// serveEcho serves any number of connections on one goroutine.
func serveEcho(ctx context.Context, lib *api.LibOS, ln api.QD) error {
	// Keep 64 accepts pending, so that a busy server can admit many new clients at once. With only
	// one, the loop would admit a single new client per pass over all the busy connections.
	for range 64 {
		lib.Accept(ln)
	}
	for c, err := range lib.Completions(ctx) {
		switch {
		case err != nil:
			return err
		case c.Op == api.OpAccept && errors.Is(c.Err, syscall.ECANCELED): // the host shuts down: connections go on
		case c.Op == api.OpAccept && c.Err != nil:
			return c.Err
		case c.Op == api.OpAccept:
			lib.Pop(c.New)
			lib.Accept(ln)
		case c.Err != nil || c.EOF:
			c.SGA.Free()
			lib.Close(c.QD)
		case c.Op == api.OpPop:
			lib.Push(c.QD, c.SGA) // the SGA of the pop, unchanged
		case c.Op == api.OpPush:
			c.SGA.Free()
			lib.Pop(c.QD)
		}
	}
	return nil
}
