package stack_test

import (
	"context"
	"io"
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/stack"
)

// A client that may open no more connections to a router can still connect through it.
func TestRouterForwardsConnectionsAboveItsLimit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		left, client := wire(t)
		right, server := wire(t)
		r := stack.Config{Forward: true, Limits: stack.Limits{ConnsPerPeer: 1}}
		r.Interfaces = []stack.Interface{port(left, "10.0.0.254/24"), port(right, "10.0.1.254/24")}
		router := host(t, r)
		a := host(t, behind(client, "10.0.0.1/24", "10.0.0.254"))
		b := host(t, behind(server, "10.0.1.1/24", "10.0.1.254"))
		for _, n := range []*api.Net{router, b} {
			ln, err := n.Listen("tcp4", ":80")
			if err != nil {
				t.Fatal(err)
			}
			defer ln.Close()
			go func() {
				for {
					c, err := ln.Accept()
					if err != nil {
						return
					}
					defer c.Close()
				}
			}()
		}
		for _, c := range []struct {
			to        string
			connected bool
		}{{"10.0.0.254:80", true}, {"10.0.0.254:80", false}, {"10.0.1.254:80", false}, {"10.0.1.1:80", true}} {
			ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
			conn, err := a.DialContext(ctx, "tcp4", c.to)
			cancel()
			if (err == nil) != c.connected {
				t.Errorf("connecting to %s: %v", c.to, err)
			}
			if err == nil {
				defer conn.Close()
			}
			synctest.Wait() // the connection counts when it is accepted
		}
	})
}

func wire(t *testing.T) (a, b hal.Device) {
	t.Helper()
	a, b, err := loopback.Pair(loopback.Config{})
	if err != nil {
		t.Fatal(err)
	}
	return a, b
}

func port(d hal.Device, addr string) stack.Interface {
	return stack.Interface{Name: addr, Device: d, Addrs: []netip.Prefix{netip.MustParsePrefix(addr)}}
}

// behind returns the configuration of a host behind a router.
func behind(d hal.Device, addr, router string) stack.Config {
	return stack.Config{
		Interfaces: []stack.Interface{port(d, addr)},
		Routes:     []stack.Route{{To: netip.MustParsePrefix("0.0.0.0/0"), Via: netip.MustParseAddr(router)}},
	}
}

func host(t *testing.T, cfg stack.Config) *api.Net {
	t.Helper()
	cfg.NoAddressCheck = true
	h, err := stack.New(cfg)
	if err != nil {
		t.Fatal(err)
	}
	lib := api.New(h, api.Config{})
	t.Cleanup(func() { lib.Exit() })
	return lib.Net()
}

// A sender finds the MTU of a narrow link behind a router, by the router's ICMP message.
func TestRouterReportsItsMTU(t *testing.T) {
	for _, family := range []struct{ near, far, bits, all string }{{"10.0.0.", "10.0.1.", "/24", "0.0.0.0/0"}, {"fd00::", "fd01::", "/64", "::/0"}} {
		synctest.Test(t, func(t *testing.T) {
			left, client := wire(t)
			right, server := wire(t)
			narrow := port(right, family.far+"9"+family.bits)
			narrow.MTU = 1300
			host(t, stack.Config{Forward: true, Interfaces: []stack.Interface{port(left, family.near+"9"+family.bits), narrow}})
			end := func(d hal.Device, network string) *api.Net {
				cfg := behind(d, network+"1"+family.bits, network+"9")
				cfg.Routes[0].To = netip.MustParsePrefix(family.all)
				return host(t, cfg)
			}
			a, b := end(client, family.near), end(server, family.far)
			ln, err := b.Listen("tcp", ":80")
			if err != nil {
				t.Fatal(err)
			}
			c, err := a.Dial("tcp", net.JoinHostPort(family.far+"1", "80"))
			if err != nil {
				t.Fatal(err)
			}
			s, err := ln.Accept()
			if err != nil {
				t.Fatal(err)
			}
			c.Write(make([]byte, 5000))
			s.SetDeadline(time.Now().Add(time.Minute))
			if n, err := io.ReadFull(s, make([]byte, 5000)); err != nil {
				t.Errorf("after %d bytes: %v", n, err)
			}
		})
	}
}
