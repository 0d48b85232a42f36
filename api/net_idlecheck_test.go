package api_test

import (
	"context"
	"errors"
	"io"
	"net"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

func TestIdleCheck(t *testing.T) {
	send := func(_, peer net.Conn) { must1(peer.Write([]byte("notice"))) }
	for _, event := range []struct {
		name   string
		cause  func(c, peer net.Conn)
		usable bool
	}{
		{"nothing", func(_, _ net.Conn) {}, true},
		{"bytes that were read", func(c, peer net.Conn) { send(c, peer); must1(io.CopyN(io.Discard, c, 6)) }, true},
		{"an unread byte", func(c, peer net.Conn) { send(c, peer); must1(io.CopyN(io.Discard, c, 5)) }, false},
		{"FIN", func(_, peer net.Conn) { peer.Close() }, false},
		{"reset", func(_, peer net.Conn) { peer.(*api.Conn).SetLinger(0); peer.Close() }, false},
		{"Close", func(c, _ net.Conn) { c.Close() }, false},
	} {
		t.Run(event.name, func(t *testing.T) {
			inBubble(t, func(t *testing.T, r bubbleRig) {
				ln := must1(r.server.Net().Listen("tcp", ":80"))
				c := must1(api.WithIdleCheck(r.client.Net().DialContext)(ctx, "tcp", "10.0.0.1:80"))
				event.cause(c, must1(ln.Accept()))
				time.Sleep(time.Second)

				raw := must1(c.(syscall.Conn).SyscallConn())
				err := raw.Read(func(uintptr) bool { panic("there is no descriptor") })
				if (err == nil) != event.usable {
					t.Errorf("the check returns %v, want a usable connection: %v", err, event.usable)
				}
				if err := raw.Control(nil); !errors.Is(err, errors.ErrUnsupported) {
					t.Errorf("Control returns %v", err)
				}
			})
		})
	}
}

// A dial function reads the reply of a proxy, which the server's greeting follows at once.
func TestIdleCheckAfterAProxy(t *testing.T) {
	inBubble(t, func(t *testing.T, r bubbleRig) {
		const reply, greeting = "connected", "hello"
		ln := must1(r.server.Net().Listen("tcp", ":80"))
		dial := func(ctx context.Context, network, address string) (net.Conn, error) {
			c := must1(r.client.Net().DialContext(ctx, network, address))
			must1(io.WriteString(must1(ln.Accept()), reply+greeting))
			_, err := io.ReadFull(c, make([]byte, len(reply)))
			return c, err
		}
		c := must1(api.WithIdleCheck(dial)(ctx, "tcp", "10.0.0.1:80"))
		raw := must1(c.(syscall.Conn).SyscallConn())
		if raw.Read(nil) == nil {
			t.Error("the check misses the unread greeting")
		}
		must1(io.ReadFull(c, make([]byte, len(greeting))))
		if err := raw.Read(nil); err != nil {
			t.Errorf("the check rejects a quiet connection: %v", err)
		}
	})
}

func TestIdleCheckKeepsOtherResults(t *testing.T) {
	ln := must1(net.Listen("tcp", "127.0.0.1:0"))
	defer ln.Close()
	c := must1(api.WithIdleCheck(new(net.Dialer).DialContext)(ctx, "tcp", ln.Addr().String()))
	defer c.Close()
	if _, ok := c.(*net.TCPConn); !ok {
		t.Errorf("a connection of package net has become a %T", c)
	}
	refuse := func(context.Context, string, string) (net.Conn, error) { return nil, syscall.ECONNREFUSED }
	if c, err := api.WithIdleCheck(refuse)(ctx, "tcp", ln.Addr().String()); c != nil || !errors.Is(err, syscall.ECONNREFUSED) {
		t.Errorf("a refused dial returns %v, %v", c, err)
	}
}
