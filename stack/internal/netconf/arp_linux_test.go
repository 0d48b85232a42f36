package netconf_test

import (
	"net"
	"net/netip"
	"testing"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
	"github.com/ringtail-net/ringtail/stack"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
)

// TestKernelMoves: the kernel gets another link address and announces it. Established
// connections continue, over both families.
func TestKernelMoves(t *testing.T) {
	stacktest.NeedTAP(t)
	t.Parallel()
	ns := netlab.New(t).Namespace("a")
	addBridge(ns)
	ns.Run("ip", "netns", "exec", ns.Name(), "sh", "-ec",
		"echo 1 >/proc/sys/net/ipv4/conf/br0/arp_notify; echo 1 >/proc/sys/net/ipv6/conf/br0/ndisc_notify")
	ns.Run("ip", "link", "set", "br0", "address", "02:00:00:00:00:11")
	dev := stacktest.OpenTAP(t, ns, "rt0")
	ns.Run("ip", "link", "set", "rt0", "master", "br0", "up")
	h, err := stack.New(stack.Config{Interfaces: []stack.Interface{{Device: dev, Addrs: []netip.Prefix{
		netip.MustParsePrefix("10.77.0.2/24"), netip.MustParsePrefix("fd77::2/64")}}}})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	if err := h.Ready(t.Context()); err != nil {
		t.Fatal(err)
	}
	socks := map[api.Socket]net.Conn{}
	for _, a := range []string{"10.77.0.1", "fd77::1"} {
		var l net.Listener
		if err := ns.Do(func() (err error) { l, err = net.Listen("tcp", net.JoinHostPort(a, "0")); return err }); err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		s := socketOf(t, h, api.TCP)
		ok(t, h, api.Request{Kind: api.KindConnect, Sock: s, Addr: l.Addr().(*net.TCPAddr).AddrPort()})
		c, err := l.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer c.Close()
		socks[s] = c
	}
	ns.Run("ip", "link", "set", "br0", "address", "02:00:00:00:00:22")
	// The kernel gets permanent entries and sends no requests, from which the host could learn the address, too.
	for _, a := range []string{"10.77.0.2", "fd77::2"} {
		ns.Run("ip", "neighbor", "replace", a, "lladdr", dev.Info().MAC.String(), "dev", "br0", "nud", "permanent")
	}
	testenv.WaitUntil(t, "the host knows the new address", func() bool {
		n := 0
		for _, s := range h.Stats().Interfaces[0].Neighbors {
			if (s.Addr == netip.MustParseAddr("10.77.0.1") || s.Addr == netip.MustParseAddr("fd77::1")) && s.MAC == "02:00:00:00:00:22" {
				n++
			}
		}
		return n == 2
	})
	for s, c := range socks {
		ok(t, h, api.Request{Kind: api.KindWrite, Sock: s, Bufs: [][]byte{[]byte("x")}})
		if _, err := c.Read(make([]byte, 1)); err != nil {
			t.Errorf("%v: %v", c.RemoteAddr(), err)
		}
	}
}
