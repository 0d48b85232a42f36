package stack

import (
	"net"
	"net/netip"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// Long answers reach a client behind a link with a smaller MTU. The kernel is the router and the client. The first
// answer may be lost.
func TestAnswersFitThePath(t *testing.T) {
	needs(t, "ping")
	lab := netlab.New(t)
	router, client := lab.Namespace("r"), lab.Namespace("c")
	lab.Veth(
		netlab.Port{NS: router, Name: "narrow", MTU: 1300, Addrs: []string{"10.78.0.1/24", "fd78::1/64"}},
		netlab.Port{NS: client, Name: "narrow", MTU: 1300, Addrs: []string{"10.78.0.2/24", "fd78::2/64"}},
	)
	dev := openTAP(t, router, "rt0?host=10.77.0.1/24")
	router.Run("ip", "address", "add", "fd77::1/64", "dev", "rt0", "nodad")
	router.Run("sh", "-c", "echo 1 >/proc/sys/net/ipv4/ip_forward; echo 1 >/proc/sys/net/ipv6/conf/all/forwarding")
	client.Run("ip", "route", "add", "default", "via", "10.78.0.1")
	client.Run("ip", "-6", "route", "add", "default", "via", "fd78::1")

	h, err := New(Config{
		Interfaces: []Interface{{Device: dev, Addrs: []netip.Prefix{netip.MustParsePrefix("10.77.0.2/24"), netip.MustParsePrefix("fd77::2/64")}}},
		Routes: []Route{
			{To: netip.MustParsePrefix("0.0.0.0/0"), Via: netip.MustParseAddr("10.77.0.1")},
			{To: netip.MustParsePrefix("::/0"), Via: netip.MustParseAddr("fd77::1")},
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	defer h.Close()
	ready(t, h)
	server, err := api.New(h, api.Config{}).Net().ListenPacket("udp", "[::]:7")
	if err != nil {
		t.Fatal(err)
	}
	defer server.Close()
	go func() { // answers with datagrams that are longer than the path's MTU
		for b := make([]byte, 1400); ; {
			_, from, err := server.ReadFrom(b)
			if err != nil {
				return
			}
			server.WriteTo(b, from)
		}
	}()
	for _, at := range []string{"10.77.0.2", "fd77::2"} {
		testenv.WaitUntil(t, "a long answer of UDP arrives from "+at, func() bool { return client.Do(func() error { return askUDP(net.JoinHostPort(at, "7"), 1400) }) == nil })
		testenv.WaitUntil(t, "a long ping is answered by "+at, func() bool { return client.Command("ping", "-c", "1", "-W", "1", "-s", "1400", at).Run() == nil })
	}
}

// askUDP sends a datagram and waits up to a second for an answer of n bytes.
func askUDP(to string, n int) error {
	c, err := net.Dial("udp", to)
	if err != nil {
		return err
	}
	defer c.Close()
	c.SetDeadline(time.Now().Add(time.Second))
	if _, err := c.Write([]byte("?")); err != nil {
		return err
	}
	if got, err := c.Read(make([]byte, n+1)); err != nil || got != n {
		return net.ErrClosed
	}
	return nil
}
