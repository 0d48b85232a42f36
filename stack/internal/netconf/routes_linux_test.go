package netconf_test

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
)

// TestAnswersFromTheOtherInterface: only one of two interfaces has default routes. The host
// also answers packets that arrive on the other interface from outside of its link, as the
// kernel does.
func TestAnswersFromTheOtherInterface(t *testing.T) {
	stacktest.NeedTAP(t, "ping")
	t.Parallel()
	ns := netlab.New(t).Namespace("a")
	first, second := stacktest.OpenTAP(t, ns, "rt0"), stacktest.OpenTAP(t, ns, "rt1")
	for _, args := range [][]string{
		{"address", "add", "10.1.0.1/24", "dev", "rt0"}, {"address", "add", "10.2.0.1/24", "dev", "rt1"},
		{"address", "add", "fd01::1/64", "dev", "rt0", "nodad"}, {"address", "add", "fd02::1/64", "dev", "rt1", "nodad"},
		{"address", "add", "192.0.2.1/32", "dev", "lo"}, {"address", "add", "2001:db8::1/128", "dev", "lo"},
		{"link", "set", "rt0", "up"}, {"link", "set", "rt1", "up"},
	} {
		ns.Run("ip", args...)
	}
	ns.WaitForIPv6()
	// The answers arrive on another interface than the one by which the questions left.
	ns.Run("ip", "netns", "exec", ns.Name(), "sh", "-ec", "for f in /proc/sys/net/ipv4/conf/*/rp_filter; do echo 0 >$f; done")
	h, err := stack.New(stack.Config{
		Interfaces: []stack.Interface{
			{Name: "eth0", Device: first, Addrs: []netip.Prefix{netip.MustParsePrefix("10.1.0.2/24"), netip.MustParsePrefix("fd01::2/64")}},
			{Name: "eth1", Device: second, Addrs: []netip.Prefix{netip.MustParsePrefix("10.2.0.2/24"), netip.MustParsePrefix("fd02::2/64")}},
		},
		Routes: []stack.Route{
			{To: netip.MustParsePrefix("0.0.0.0/0"), Via: netip.MustParseAddr("10.1.0.1")},
			{To: netip.MustParsePrefix("::/0"), Via: netip.MustParseAddr("fd01::1")},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	if err := h.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ far, at string }{{"192.0.2.1", "10.2.0.2"}, {"2001:db8::1", "fd02::2"}} {
		t.Run(c.at, func(t *testing.T) {
			ns.Run("ping", "-c", "1", "-W", testenv.PatienceSeconds, "-I", c.far, c.at)
			at := netip.AddrPortFrom(netip.MustParseAddr(c.at), 7)
			listen(t, h, api.TCP, at.String())
			s := listen(t, h, api.UDP, at.String())
			var stream, datagrams net.Conn
			err := ns.Do(func() (err error) {
				far := net.ParseIP(c.far)
				d := net.Dialer{Timeout: testenv.Patience, LocalAddr: &net.TCPAddr{IP: far}}
				if stream, err = d.Dial("tcp", at.String()); err != nil {
					return err
				}
				d.LocalAddr = &net.UDPAddr{IP: far}
				datagrams, err = d.Dial("udp", at.String())
				return err
			})
			if err != nil {
				t.Fatal(err)
			}
			defer stream.Close()
			defer datagrams.Close()
			for range 3 { // the first waits for the neighbor, later ones have a route
				datagrams.Write([]byte("question"))
				buf := make([]byte, 100)
				r := ok(t, h, api.Request{Kind: api.KindRead, Sock: s, Bufs: [][]byte{buf}})
				ok(t, h, api.Request{Kind: api.KindWrite, Sock: s, Addr: r.From, Bufs: [][]byte{[]byte("answer")}})
				datagrams.SetReadDeadline(time.Now().Add(testenv.Patience))
				if n, err := datagrams.Read(buf); err != nil || string(buf[:n]) != "answer" {
					t.Fatalf("%q, %v", buf[:n], err)
				}
			}
		})
	}
}

// TestRouterOutsideOfThePrefix: the host has /32 and /128 addresses, and its routers are on
// the link.
func TestRouterOutsideOfThePrefix(t *testing.T) {
	stacktest.NeedTAP(t, "ping")
	t.Parallel()
	ns := netlab.New(t).Namespace("a")
	dev := stacktest.OpenTAP(t, ns, "rt0")
	for _, args := range [][]string{
		{"address", "add", "10.1.0.1/32", "dev", "rt0"}, {"address", "add", "fd01::1/128", "dev", "rt0", "nodad"},
		{"address", "add", "192.0.2.1/32", "dev", "lo"}, {"address", "add", "2001:db8::1/128", "dev", "lo"},
		{"link", "set", "rt0", "up"},
		{"route", "add", "203.0.113.5/32", "dev", "rt0"}, {"route", "add", "2001:db8:5::5/128", "dev", "rt0"},
	} {
		ns.Run("ip", args...)
	}
	ns.WaitForIPv6()
	h, err := stack.New(stack.Config{
		Interfaces: []stack.Interface{{Device: dev, Addrs: []netip.Prefix{netip.MustParsePrefix("203.0.113.5/32"), netip.MustParsePrefix("2001:db8:5::5/128")}}},
		Routes: []stack.Route{
			{To: netip.MustParsePrefix("0.0.0.0/0"), Via: netip.MustParseAddr("10.1.0.1")},
			{To: netip.MustParsePrefix("::/0"), Via: netip.MustParseAddr("fd01::1")},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	if err := h.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	for _, c := range [][2]string{{"192.0.2.1", "203.0.113.5"}, {"10.1.0.1", "203.0.113.5"}, {"2001:db8::1", "2001:db8:5::5"}, {"fd01::1", "2001:db8:5::5"}} {
		ns.Run("ping", "-c", "1", "-W", testenv.PatienceSeconds, "-I", c[0], c[1])
	}
	for _, to := range []string{"10.1.0.1", "192.0.2.1", "fd01::1", "2001:db8::1"} {
		var l net.Listener
		if err := ns.Do(func() (err error) { l, err = net.Listen("tcp", net.JoinHostPort(to, "0")); return err }); err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		ok(t, h, api.Request{Kind: api.KindConnect, Sock: socketOf(t, h, api.TCP), Addr: l.Addr().(*net.TCPAddr).AddrPort()})
	}
}
