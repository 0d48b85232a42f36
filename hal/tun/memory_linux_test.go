package tun_test

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/netip"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
)

// shortOfMemory opens a host whose unread uploads exceed its limit. It returns a function that
// connects the kernel to that host.
func shortOfMemory(t *testing.T, tcp string, mtu int) (connect func() (client *net.TCPConn, server net.Conn)) {
	const limit = 256 << 10
	ns := namespace(t)
	host, err := ringtail.Open(ringtail.Config{
		Device: netiftest.Open(t, ns, fmt.Sprint("tun:rt0?host=10.77.0.1/24&mtu=", mtu)),
		Addrs:  []netip.Prefix{netip.MustParsePrefix("10.77.0.2/24")},
		TCP:    tcp, Limits: stack.Limits{Memory: limit},
	})
	if err != nil {
		t.Fatal(err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	t.Cleanup(func() { host.Shutdown(ended) })
	ln, err := host.Net().Listen("tcp", ":80")
	if err != nil {
		t.Fatal(err)
	}
	connect = func() (*net.TCPConn, net.Conn) {
		var client net.Conn
		if err := ns.Do(func() (err error) {
			client, err = net.DialTimeout("tcp", "10.77.0.2:80", testenv.Patience)
			return err
		}); err != nil {
			t.Fatal(err)
		}
		server, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { client.Close(); server.Close() })
		return client.(*net.TCPConn), server
	}
	testenv.WaitUntil(t, "the host is short of memory", func() bool {
		client, _ := connect()
		go client.Write(make([]byte, limit))
		return host.Stats().Memory > 2*limit
	})
	return connect
}

// If the window is smaller than a segment, Linux sends only when its persist timer expires. This
// upload would then take a quarter of an hour.
func TestUploadOfLongSegmentsWithoutMemory(t *testing.T) {
	for _, tcp := range []string{"ringtail", "gvisor"} {
		t.Run(tcp, func(t *testing.T) {
			const size = 128 << 20
			client, server := shortOfMemory(t, tcp, 65535)()
			go client.Write(make([]byte, size))
			server.SetDeadline(time.Now().Add(testenv.Patience))
			if n, err := io.CopyN(io.Discard, server, size); err != nil {
				t.Errorf("after %d bytes: %v", n, err)
			}
		})
	}
}

// The host would drop the rest of a larger window, and the client would wait for timeouts.
func TestFirstWindowWithoutMemory(t *testing.T) {
	client, _ := shortOfMemory(t, "ringtail", 1500)()
	raw, err := client.SyscallConn()
	if err != nil {
		t.Fatal(err)
	}
	raw.Control(func(fd uintptr) {
		info, err := unix.GetsockoptTCPInfo(int(fd), unix.IPPROTO_TCP, unix.TCP_INFO)
		if err != nil {
			t.Error(err)
		} else if info.Snd_wnd != 4<<10 {
			t.Errorf("the SYN-ACK offers %d bytes, want 4 KiB", info.Snd_wnd)
		}
	})
}
