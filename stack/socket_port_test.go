package stack

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/netip"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
)

// bindExclusively returns the result of a bind that any reservation of the port prevents, in either IP version.
func bindExclusively(t *testing.T, h *Host, like api.Network, port uint16) error {
	t.Helper()
	network := api.UDP
	if like.Stream() {
		network = api.TCP
	}
	s := socketOf(t, h, network)
	defer closeSocket(t, h, s)
	ok(t, h, api.Request{Kind: api.KindOption, Sock: s, Opt: api.ReuseAddr(false)})
	return call(t, h, api.Request{Kind: api.KindBind, Sock: s, Addr: netip.AddrPortFrom(netip.IPv6Unspecified(), port)}).Err
}

// forEachPortTable runs a test in virtual time on both TCPs, with one core and with several. The peer listens on port 80.
func forEachPortTable(t *testing.T, f func(t *testing.T, h *Host)) {
	forEachTCP(t, func(t *testing.T, cfg Config) {
		for _, cfg.Cores = range []int{1, testCores} {
			t.Run(fmt.Sprint(cfg.Cores), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					near, far, err := loopback.Pair(loopback.Config{Queues: cfg.Cores})
					if err != nil {
						t.Fatal(err)
					}
					h, peer := host(t, cfg, "host", near, "10.0.0.1/24", "fd00::1/64"), host(t, Config{}, "peer", far, "10.0.0.2/24", "fd00::2/64")
					ready(t, h, peer)
					listen(t, peer, api.TCP, "[::]:80")
					f(t, h)
				})
			})
		}
	})
}

// However a socket got its port, and however its connects ended, the port is taken while it is connected and free after
// its connection has ended.
func TestConnectedSocketFreesItsPort(t *testing.T) {
	type route struct {
		stream, datagram api.Network
		from             string // empty: the socket is not bound
		is4              bool
	}
	routes := []route{
		{api.TCP, api.UDP, "", true}, {api.TCP, api.UDP, "::", true}, {api.TCP, api.UDP, "0.0.0.0", true}, {api.TCP, api.UDP, "10.0.0.1", true},
		{api.TCP, api.UDP, "", false}, {api.TCP, api.UDP, "::", false}, {api.TCP, api.UDP, "fd00::1", false},
		{api.TCP4, api.UDP4, "", true}, {api.TCP4, api.UDP4, "0.0.0.0", true},
		{api.TCP6, api.UDP6, "", false}, {api.TCP6, api.UDP6, "::", false},
	}
	endings := []struct {
		name, to4, to6 string
		datagrams      bool
		want           error
	}{
		{"established", "10.0.0.2:80", "[fd00::2]:80", false, nil},
		{"refused", "10.0.0.2:81", "[fd00::2]:81", false, syscall.ECONNREFUSED},
		{"refused by the host itself", "127.0.0.1:81", "[::1]:81", false, syscall.ECONNREFUSED},
		{"no neighbor", "10.0.0.9:80", "[fd00::9]:80", false, syscall.EHOSTUNREACH},
		{"no route", "10.9.0.9:80", "[fd09::9]:80", false, syscall.ENETUNREACH},
		{"canceled", "10.0.0.8:80", "[fd00::8]:80", false, context.Canceled},
		{"datagrams", "10.0.0.2:80", "[fd00::2]:80", true, nil},
	}
	forEachPortTable(t, func(t *testing.T, h *Host) {
		for _, r := range routes {
			for _, e := range endings {
				network, to := r.stream, e.to6
				if e.datagrams {
					network = r.datagram
				}
				if r.is4 {
					to = e.to4
				}
				name := fmt.Sprintf("%v from %s to %s, %s", network, cmp.Or(r.from, "anywhere"), to, e.name)
				s := socketOf(t, h, network)
				if r.from != "" {
					ok(t, h, api.Request{Kind: api.KindBind, Sock: s, Addr: netip.AddrPortFrom(netip.MustParseAddr(r.from), 0)})
				}
				connect := connectTo(h, s, to)
				if synctest.Wait(); e.want == context.Canceled {
					h.Cancel(connect.ticket, context.Canceled)
				}
				if err := await(t, h, connect).Err; !errors.Is(err, e.want) {
					t.Fatalf("%s: %v", name, err)
				}
				port := ok(t, h, api.Request{Kind: api.KindName, Sock: s}).Local.Port()
				if e.want == nil {
					if err := bindExclusively(t, h, network, port); !errors.Is(err, syscall.EADDRINUSE) {
						t.Errorf("%s: a bind to the port of the open socket: %v", name, err)
					}
				}
				closeSocket(t, h, s)
				time.Sleep(2 * timers.TimeWait) // of virtual time
				if err := bindExclusively(t, h, network, port); err != nil {
					t.Errorf("%s: a bind after the close: %v", name, err)
				}
			}
		}
	})
}

func TestSocketThatConnectsAgainFreesItsPort(t *testing.T) {
	forEachPortTable(t, func(t *testing.T, h *Host) {
		for _, from := range []string{"[::]:4000", "0.0.0.0:4000"} {
			for _, peers := range [][]string{{"10.0.0.2:7", "10.0.0.2:8"}, {"10.0.0.2:7", "[fd00::2]:7"}, {"[fd00::2]:7", "10.0.0.2:7"}} {
				s := listen(t, h, api.UDP, from)
				for _, to := range peers {
					succeeds(t, h, connectTo(h, s, to))
				}
				closeSocket(t, h, s)
				if err := bindExclusively(t, h, api.UDP, 4000); err != nil {
					t.Fatalf("from %s to %v: a bind after the close: %v", from, peers, err)
				}
			}
		}
	})
}

// The second connect fails after gVisor has chosen its source address.
func TestDuplicateConnectionFreesItsPort(t *testing.T) {
	forEachPortTable(t, func(t *testing.T, h *Host) {
		var sockets []api.Socket
		for _, want := range []error{nil, syscall.EADDRNOTAVAIL} {
			s := socketOf(t, h, api.TCP)
			sockets = append(sockets, s)
			ok(t, h, api.Request{Kind: api.KindOption, Sock: s, Opt: api.ReuseAddr(true)})
			ok(t, h, api.Request{Kind: api.KindBind, Sock: s, Addr: netip.MustParseAddrPort("[::]:4000")})
			if err := await(t, h, connectTo(h, s, "10.0.0.2:80")).Err; !errors.Is(err, want) {
				t.Fatalf("connect: %v, want %v", err, want)
			}
		}
		for _, s := range sockets {
			closeSocket(t, h, s)
		}
		time.Sleep(2 * timers.TimeWait) // of virtual time
		if err := bindExclusively(t, h, api.TCP, 4000); err != nil {
			t.Errorf("a bind after the close: %v", err)
		}
	})
}
