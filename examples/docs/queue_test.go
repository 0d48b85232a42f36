package examples_test

import (
	"context"
	"errors"
	"io"
	"net/netip"
	"syscall"
	"testing"

	"github.com/ringtail-net/ringtail/api"
)

// echo is the server in docs/guides/use.md: one goroutine for any number of connections.
func echo(ctx context.Context, lib *api.LibOS, addr netip.AddrPort) error {
	ln, err := lib.Socket(api.TCP)
	if err != nil {
		return err
	}
	if err := errors.Join(lib.Bind(ln, addr), lib.Listen(ln, 128)); err != nil {
		return err
	}
	lib.Accept(ln)
	for c, err := range lib.Completions(ctx) {
		switch {
		case err != nil: // ctx has ended
			return err
		case c.Op == api.OpAccept && c.Err != nil:
			return c.Err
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

func TestEcho(t *testing.T) {
	host := hostOn(t, t.Name(), "10.0.0.1/24", "")
	ctx, stop := context.WithCancel(t.Context())
	served := make(chan error, 1)
	go func() { served <- echo(ctx, host.LibOS(), netip.MustParseAddrPort("[::]:7")) }()
	conn, err := host.Net().Dial("tcp", "10.0.0.1:7")
	for errors.Is(err, syscall.ECONNREFUSED) && len(served) == 0 { // the server does not listen yet
		conn, err = host.Net().Dial("tcp", "10.0.0.1:7")
	}
	if err != nil {
		t.Fatal(err)
	}
	io.WriteString(conn, "hello")
	conn.(api.HalfCloser).CloseWrite()
	if got, err := io.ReadAll(conn); string(got) != "hello" || err != nil {
		t.Errorf("%q, %v", got, err)
	}
	stop()
	if err := <-served; !errors.Is(err, context.Canceled) {
		t.Error(err)
	}
}
