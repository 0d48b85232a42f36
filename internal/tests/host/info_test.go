package host_test

import (
	"errors"
	"net"
	"net/netip"
	"runtime"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
)

// forEachTCP runs a test on both TCPs of package stack, and on Linux's.
func forEachTCP(t *testing.T, f func(t *testing.T, h *ringtail.Host, at netip.Addr)) {
	for _, tcp := range []string{stack.TCPRingtail, stack.TCPGVisor} {
		t.Run(tcp, func(t *testing.T) {
			h, _ := openPair(t, ringtail.Config{TCP: tcp})
			f(t, h, netip.MustParseAddr("10.0.0.1"))
		})
	}
	if runtime.GOOS == "linux" {
		t.Run("kernel", func(t *testing.T) { f(t, openKernel(t, ringtail.Config{}), netip.MustParseAddr("127.0.0.1")) })
	}
}

func TestTCPInfoWithoutConnection(t *testing.T) {
	forEachTCP(t, func(t *testing.T, h *ringtail.Host, at netip.Addr) {
		lib := h.LibOS()
		qd, err := lib.Socket(api.TCP)
		if got, err2 := lib.Option(qd, api.TCPInfo{}); got != (api.TCPInfo{State: "CLOSED"}) {
			t.Errorf("a new socket: %+v, %v, %v", got, err, err2)
		}
		err = errors.Join(lib.Bind(qd, netip.AddrPortFrom(at, 0)), lib.Listen(qd, 5))
		if got, err2 := lib.Option(qd, api.TCPInfo{}); got != (api.TCPInfo{State: "LISTEN"}) {
			t.Errorf("a listener: %+v, %v, %v", got, err, err2)
		}
		if err := lib.SetOption(qd, api.TCPInfo{}); !errors.Is(err, syscall.ENOPROTOOPT) {
			t.Errorf("setting it: %v", err)
		}
		udp, err := h.Net().Dial("udp", netip.AddrPortFrom(at, 9).String())
		if err != nil {
			t.Fatal(err)
		}
		if _, err := h.Net().TCPInfo(udp); !errors.Is(err, syscall.ENOPROTOOPT) || !errors.As(err, new(*net.OpError)) {
			t.Errorf("a UDP socket: %v", err)
		}
	})
}

// Each written byte is in one count, also while the peer does not read. Neither a SYN nor a FIN counts as a byte.
func TestTCPInfoCountsBytes(t *testing.T) {
	forEachTCP(t, func(t *testing.T, h *ringtail.Host, at netip.Addr) {
		lc := api.ListenConfig{Net: h.Net(), Options: []api.Option{api.ReadBuffer(16 << 10)}}
		ln, err := lc.Listen(t.Context(), "tcp", netip.AddrPortFrom(at, 0).String())
		if err != nil {
			t.Fatal(err)
		}
		d := api.Dialer{Net: h.Net(), Options: []api.Option{api.WriteBuffer(200_000)}}
		client, err := d.Dial("tcp", ln.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		server, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		var c, s api.TCPInfo
		defer func() {
			if t.Failed() {
				t.Logf("the client: %+v\nthe server: %+v", c, s)
			}
		}()
		await := func(what string, holds func() bool) {
			t.Helper()
			testenv.WaitUntil(t, what, func() bool {
				c, _ = h.Net().TCPInfo(client)
				s, _ = h.Net().TCPInfo(server)
				return holds()
			})
		}
		await("nothing is counted", func() bool {
			return c.State == "ESTABLISHED" && c.PeerWindow > 0 && c.BytesAcked+c.BytesReceived+s.BytesAcked+s.BytesReceived == 0
		})

		const size = 100_000
		client.SetDeadline(time.Now().Add(testenv.Patience))
		server.SetDeadline(time.Now().Add(testenv.Patience))
		if _, err := client.Write(make([]byte, size)); err != nil {
			t.Fatal(err)
		}
		client.(api.HalfCloser).CloseWrite()
		await("the bytes and the FIN wait for the window", func() bool {
			return c.State == "FIN-WAIT1" && c.BytesAcked > 0 && c.BytesAcked == s.BytesReceived &&
				c.BytesUnsent > 0 && c.BytesUnsent+c.BytesUnacked+c.BytesAcked == size
		})

		for buf := make([]byte, size); err == nil; {
			_, err = server.Read(buf)
		}
		server.(api.HalfCloser).CloseWrite()
		await("the connection has ended", func() bool {
			return s.State == "CLOSED" && s.BytesReceived == size && s.BytesAcked == 0 &&
				c.BytesAcked == size && c.BytesUnsent+c.BytesUnacked+c.BytesReceived == 0
		})

		client.Close()
		if _, err := h.Net().TCPInfo(client); !errors.Is(err, net.ErrClosed) || !errors.As(err, new(*net.OpError)) {
			t.Errorf("after the close: %v", err)
		}
	})
}
