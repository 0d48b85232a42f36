// Package echotest has the echo servers of this module's tests, for both APIs.
//
// A test makes the listener, starts a server in a goroutine, and ends it by closing the listener:
//
//	ln, err := host.Net().Listen("tcp", ":7")
//	…
//	go echotest.Serve(ln)
//
// Note: the servers set no deadline. A client that a test forgets to close keeps Serve running.
package echotest

import (
	"context"
	"io"
	"net"
	"sync"

	"github.com/ringtail-net/ringtail/api"
)

// Conn returns the peer's bytes until its stream ends, and closes the connection.
func Conn(c net.Conn) {
	io.Copy(c, c)
	c.Close()
}

// Serve calls Conn for every connection, each in its goroutine. It returns when the listener is
// closed and all connections have ended.
func Serve(ln net.Listener) {
	var conns sync.WaitGroup
	defer conns.Wait()
	for {
		c, err := ln.Accept()
		if err != nil {
			return
		}
		conns.Go(func() { Conn(c) })
	}
}

// ServePackets returns every datagram to its sender until the socket is closed.
func ServePackets(pc net.PacketConn) {
	for p := make([]byte, 1<<16); ; {
		n, from, err := pc.ReadFrom(p)
		if err != nil {
			return
		}
		pc.WriteTo(p[:n], from)
	}
}

// ServeQueues serves a listening queue on the queue API. It takes all completions of lib, and
// returns the error that ends them: that of ctx, or that of a closed host.
func ServeQueues(ctx context.Context, lib *api.LibOS, ln api.QD) error {
	if _, err := lib.Accept(ln); err != nil {
		return err
	}
	for c, err := range lib.Completions(ctx) {
		switch {
		case err != nil:
			return err
		case c.Op == api.OpAccept && c.Err != nil: // the listener is closed, or the host shuts down
		case c.Op == api.OpAccept:
			lib.Pop(c.New)
			lib.Accept(ln)
		case c.Err != nil || c.EOF:
			c.SGA.Free()
			lib.Close(c.QD)
		case c.Op == api.OpPop:
			lib.Push(c.QD, c.SGA)
		case c.Op == api.OpPush:
			c.SGA.Free()
			lib.Pop(c.QD)
		}
	}
	return nil
}
