package api_test

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"os"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// netFuncs are the functions that package net and the net API have in common.
type netFuncs struct {
	dial   func(ctx context.Context, network, address string) (net.Conn, error)
	listen func(network, address string) (net.Listener, error)
	host   string
}

func ours(l *api.LibOS, addr netip.Addr) netFuncs {
	n := l.Net()
	return netFuncs{n.DialContext, n.Listen, addr.String()}
}

// eachNet runs a test on package net and on the net API with all transports, so it checks that they
// behave alike.
func eachNet(t *testing.T, test func(f netTest)) {
	t.Run("package net", func(t *testing.T) {
		if runtime.GOOS == "windows" {
			t.Skip("its errnos have other numbers")
		}
		f := netFuncs{new(net.Dialer).DialContext, net.Listen, "127.0.0.1"}
		test(netTest{t, f, f})
	})
	eachKind(t, func(t *testing.T, r rig) {
		test(netTest{t, ours(r.server, r.addr), ours(r.client, r.addr)})
	})
}

// TestConn runs on every transport and system. The table of api/internal/netapitest has the details.
func TestConn(t *testing.T) {
	eachNet(t, func(f netTest) {
		server, client := f.pair()
		if server.RemoteAddr().String() != client.LocalAddr().String() || client.RemoteAddr().String() != server.LocalAddr().String() {
			f.Errorf("addresses: %v-%v and %v-%v", server.LocalAddr(), server.RemoteAddr(), client.LocalAddr(), client.RemoteAddr())
		}
		if client.LocalAddr().Network() != "tcp" {
			f.Errorf("network %q", client.LocalAddr().Network())
		}
		if n, err := client.Write(nil); n != 0 || err != nil {
			f.Errorf("Write(nil) = %d, %v", n, err)
		}
		if n, err := server.Read(nil); n != 0 || err != nil { // there are no bytes, so a read that waits would hang
			f.Errorf("Read(nil) = %d, %v", n, err)
		}
		big := bytes.Repeat([]byte("0123456789abcdef"), 1<<16)
		var wg sync.WaitGroup
		wg.Go(func() {
			if n, err := client.Write(big); n != len(big) || err != nil {
				f.Errorf("Write = %d, %v", n, err)
			}
			client.(interface{ CloseWrite() error }).CloseWrite()
		})
		got, err := io.ReadAll(server)
		if err != nil || !bytes.Equal(got, big) {
			f.Errorf("ReadAll: %d bytes, %v", len(got), err)
		}
		wg.Wait()
		if n, err := server.Read(make([]byte, 1)); n != 0 || err != io.EOF { // not wrapped
			f.Errorf("Read at the end = %d, %v", n, err)
		}
		must1(server.Write([]byte("bye")))
		server.Close()
		if got, err := io.ReadAll(client); string(got) != "bye" || err != nil {
			f.Errorf("ReadAll: %q, %v", got, err)
		}
		_, err = client.Write([]byte("x"))
		f.fails("Write after CloseWrite", err, syscall.EPIPE, false)
	})
}

// Bytes that are not acknowledged within the time of SetLinger are still sent.
func TestConnLinger(t *testing.T) {
	testenv.FullOnly(t, "timeouts of a second")
	t.Parallel()
	eachNet(t, func(f netTest) {
		server, client := f.pair()
		must(client.(interface{ SetLinger(int) error }).SetLinger(1))
		n, err := 0, os.ErrDeadlineExceeded
		for n == 0 && errors.Is(err, os.ErrDeadlineExceeded) { // this goroutine may sleep until the deadline
			client.SetWriteDeadline(time.Now().Add(100 * time.Millisecond))
			n, err = client.Write(make([]byte, 16<<20)) // more than all buffers
		}
		if err := client.Close(); err != nil {
			f.Errorf("Close: %v", err)
		}
		if got, err := io.ReadAll(server); len(got) != n || err != nil {
			f.Errorf("%d of %d bytes came: %v", len(got), n, err)
		}
	})
}

func unmapped(ap netip.AddrPort) netip.AddrPort {
	return netip.AddrPortFrom(ap.Addr().Unmap(), ap.Port())
}
