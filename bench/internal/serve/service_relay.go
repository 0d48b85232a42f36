package serve

import (
	"context"
	"fmt"
	"io"
	"net/netip"
	"sync"
	"sync/atomic"
)

// largePort is the port on which the C server answers each request with 1 MiB.
const largePort = 8080

// serveRelay serves a TCP proxy on the HTTP port. It dials the backend's IP address for each
// connection, and copies both directions with io.Copy, which package net turns into splice.
func serveRelay(f NetAPI, backend string) error {
	addr, err := netip.ParseAddr(backend)
	if err != nil {
		return fmt.Errorf("the backend: %w", err)
	}
	ln, err := f.Listen(HTTPPort)
	if err != nil {
		return err
	}
	go accept(ln, func(client io.ReadWriter) {
		server, err := f.Dial(context.Background(), netip.AddrPortFrom(addr, largePort))
		if err != nil {
			return // the client reports the closed connection
		}
		defer server.Close()
		go io.Copy(client, server)
		io.Copy(server, client)
	})
	return nil
}

// serveBalancer serves a TCP proxy for the generator on memif. Like examples/load-balancer, it gives
// each connection the next backend, and passes a half-close on.
func serveBalancer(f NetAPI, _ string) error {
	ln, err := f.Listen(ProxyPort)
	if err != nil {
		return err
	}
	var turn atomic.Uint32
	go accept(ln, func(client io.ReadWriter) {
		backend := netip.AddrFrom4([4]byte{10, 77, 0, 8 + byte(turn.Add(1)%8)}) // the generator's addresses
		server, err := f.Dial(context.Background(), netip.AddrPortFrom(backend, EchoPort))
		if err != nil {
			return // the client reports the closed connection
		}
		defer server.Close()
		var upload sync.WaitGroup
		upload.Go(func() { forward(server, client) })
		forward(client, server)
		upload.Wait()
	})
	return nil
}

// forward copies until EOF or an error, and then closes the sending side of to.
func forward(to io.Writer, from io.Reader) {
	io.Copy(to, from)
	to.(interface{ CloseWrite() error }).CloseWrite()
}
