package api_test

import (
	"crypto/tls"
	"fmt"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"

	"github.com/ringtail-net/ringtail"
)

func TestNearDialsOnTheClientsCore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		open := func(addr string, cores int) *ringtail.Host {
			h := must1(ringtail.Open(ringtail.Config{HAL: "loopback:near", Addrs: []netip.Prefix{netip.MustParsePrefix(addr)}, Cores: cores}))
			t.Cleanup(func() { h.Close() })
			return h
		}
		proxy, peer := open("10.0.0.1/24", 3), open("10.0.0.2/24", 1).Net()
		n := proxy.Net()
		front := must1(n.Listen("tcp", ":80"))
		must1(peer.Listen("tcp", ":8080"))
		coreOf := func(c net.Conn) int {
			for _, s := range proxy.Stats().Conns {
				if fmt.Sprint(s.Local, s.Peer) == fmt.Sprint(c.LocalAddr(), c.RemoteAddr()) {
					return s.Core
				}
			}
			panic("the host lacks a connection")
		}
		used := map[int]bool{}
		for range 30 {
			foreign := must1(peer.Dial("tcp", "10.0.0.1:80"))
			client := must1(front.Accept())
			used[coreOf(client)] = true
			for _, c := range []net.Conn{client, tls.Server(client, nil)} {
				if backend := must1(n.Near(c).Dial("tcp", "10.0.0.2:8080")); coreOf(backend) != coreOf(client) {
					t.Fatalf("the backend of a %T is on core %d, and the client on %d", c, coreOf(backend), coreOf(client))
				}
			}
			if n.Near(foreign) != n || n.Near(nil) != n || peer.Near(foreign) != peer {
				t.Fatal("Near has chosen a core for a connection of another host, or on a host with one core")
			}
		}
		if len(used) < 2 {
			t.Error("all clients are on one core")
		}
	})
}
