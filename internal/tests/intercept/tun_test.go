package intercept

import (
	"context"
	"io"
	"net"
	"net/netip"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/gateway"
	"github.com/ringtail-net/ringtail/hal/tun"
	"github.com/ringtail-net/ringtail/stack"
)

func open(t *testing.T, cfg ringtail.Config, l link) *ringtail.Host {
	cfg.Device, cfg.NoAddressCheck = must(tun.New(l)), true
	h := must(ringtail.Open(cfg))
	t.Cleanup(func() { h.Close() })
	return h
}

func prefixes(list ...string) (all []netip.Prefix) {
	for _, p := range list {
		all = append(all, netip.MustParsePrefix(p))
	}
	return all
}

func acceptAll(in *api.Interceptor) {
	for p, err := in.Next(); err == nil; p, err = in.Next() {
		go func() {
			if c, err := p.Accept(); err == nil {
				io.Copy(c, c)
				c.Close()
			}
		}()
	}
}

func dial(n *api.Net, to netip.AddrPort) error {
	ctx, cancel := context.WithTimeout(context.Background(), 10*time.Second)
	defer cancel()
	_, err := n.DialContext(ctx, "tcp", to.String())
	return err
}

func TestTCP(t *testing.T) {
	eachRig(t, func(r rig) {
		in := r.intercept("tcp", bySource) // TCP ignores it
		go func() { must(must(must(in.Next()).Accept()).(*api.Conn).Write([]byte("hello"))) }()
		c := must(r.machine.Dial("tcp", r.far(0).String()))
		if b := make([]byte, 9); string(b[:must(c.Read(b))]) != "hello" {
			r.Errorf("the client reads %q", b)
		}
	})
}

// A proxy that has a subnet also answers clients outside of it.
func TestClientOutsideSubnet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		a, b := newLink()
		machine := open(t, ringtail.Config{Addrs: prefixes("192.0.2.7/32", "2001:db8:1::7/128")}, a)
		proxy := open(t, ringtail.Config{Addrs: prefixes("198.18.0.2/30", "fd00::2/64")}, b)
		go acceptAll(must(proxy.Net().Intercept("tcp", api.InterceptConfig{})))
		for _, f := range families {
			expectError(t, f.udp, dial(machine.Net(), f.far(0)), nil)
		}
	})
}

// A host that doesn't intercept gets default routes only if it has no other way out.
func TestImpliedRoutes(t *testing.T) {
	via := netip.MustParseAddr("192.0.2.1")
	for name, c := range map[string]struct {
		addrs  []string
		routes []stack.Route
		want   []string
	}{
		"no address":      {nil, nil, nil},
		"IPv4 only":       {[]string{"192.0.2.7/32"}, nil, []string{"0.0.0.0/0"}},
		"IPv6 only":       {[]string{"192.0.2.7/24", "fd00::7/128"}, nil, []string{"::/0"}},
		"also a subnet":   {[]string{"192.0.2.7/32", "10.0.0.1/24"}, nil, nil},
		"a route":         {[]string{"192.0.2.7/32"}, []stack.Route{{To: netip.MustParsePrefix("10.0.0.0/8"), Via: via}}, nil},
		"a route to one":  {[]string{"192.0.2.7/32"}, []stack.Route{{To: netip.MustParsePrefix("10.0.0.1/32")}}, nil},
		"a default route": {[]string{"192.0.2.7/32"}, []stack.Route{{To: netip.MustParsePrefix("0.0.0.0/0"), Via: via}}, []string{"0.0.0.0/0 via 192.0.2.1"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			a, _ := newLink()
			stats := openStack(t, stack.Config{Routes: c.routes}, must(tun.New(a)), c.addrs...).Stats()
			var got []string
			for _, r := range stats.Routes {
				if r.To.Bits() == 0 {
					got = append(got, strings.TrimSuffix(r.To.String()+" via "+r.Via.String(), " via invalid IP"))
				}
			}
			if strings.Join(got, ",") != strings.Join(c.want, ",") || len(stats.Interfaces[0].Neighbors) > 0 {
				t.Errorf("%s: the default routes are %q, and the neighbors %v", name, got, stats.Interfaces[0].Neighbors)
			}
		})
	}
}

func TestForgottenAddress(t *testing.T) {
	for _, cfg := range []ringtail.Config{{}, {TCP: "gvisor"}, {Cores: 2}} {
		synctest.Test(t, func(t *testing.T) {
			a, _ := newLink()
			n := open(t, cfg, a).Net()
			_, err := n.Listen("tcp", ":80")
			if expectError(t, "Listen", err, syscall.EADDRNOTAVAIL); err != nil && !strings.Contains(err.Error(), "--addr") {
				t.Errorf("the error names no remedy: %v", err)
			}
			expectError(t, "Dial", dial(n, families[0].far(0)), syscall.ENETUNREACH)
			must(n.Listen("tcp", "127.0.0.1:80"))
			must(n.Intercept("tcp", api.InterceptConfig{}))
			must(n.Listen("tcp", ":53"))
			expectError(t, "Dial of a proxy", dial(n, families[0].far(0)), syscall.ENETUNREACH)
		})
	}
}

// Behind a TUN, all programs of a machine are one peer. A guest of a gateway keeps its limit.
func TestConnectionsOfOneMachine(t *testing.T) {
	const defaultLimit = 4096
	for _, isGuest := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			a, b := newLink()
			machine, proxy := open(t, ringtail.Config{Addrs: prefixes("192.0.2.7/32")}, a), open(t, ringtail.Config{}, b)
			var want error
			if isGuest {
				want = context.DeadlineExceeded
				g := gateway.Gateway{Dial: func(context.Context, *gateway.Flow) (net.Conn, error) {
					c, _ := net.Pipe()
					return c, nil
				}}
				ctx, cancel := context.WithCancel(t.Context())
				defer cancel()
				go g.Serve(ctx, proxy)
				synctest.Wait()
			} else {
				go acceptAll(must(proxy.Net().Intercept("tcp", api.InterceptConfig{})))
			}
			var conns []net.Conn // the collector would close them
			for range defaultLimit {
				conns = append(conns, must(machine.Net().Dial("tcp", families[0].far(0).String())))
			}
			expectError(t, "one more connection", dial(machine.Net(), families[0].far(0)), want)
			for _, c := range conns {
				gateway.Reset(c)
			}
		})
	}
}
