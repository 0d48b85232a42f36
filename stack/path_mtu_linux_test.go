package stack

import (
	"bytes"
	"io"
	"net"
	"net/netip"
	"strconv"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// newNarrowPath returns a host whose client is behind a link with an MTU of 1300. The kernel is the router and the client.
func newNarrowPath(t *testing.T) (h *Host, router, client *netlab.Namespace) {
	lab := netlab.New(t)
	router, client = lab.Namespace("r"), lab.Namespace("c")
	lab.Veth(
		netlab.Port{NS: router, Name: "narrow", MTU: 1300, Addrs: []string{"10.78.0.1/24", "fd78::1/64"}},
		netlab.Port{NS: client, Name: "narrow", MTU: 1300, Addrs: []string{"10.78.0.2/24", "fd78::2/64"}},
	)
	dev := openTAP(t, router, "rt0?host=10.77.0.1/24")
	router.Run("ip", "address", "add", "fd77::1/64", "dev", "rt0", "nodad")
	router.WaitForIPv6()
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
	t.Cleanup(func() { h.Close() })
	ready(t, h)
	return h, router, client
}

// Long answers reach a client behind a link with a smaller MTU. The first answer may be lost.
func TestAnswersFitThePath(t *testing.T) {
	needs(t, "ping")
	t.Parallel()
	h, _, client := newNarrowPath(t)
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

// A download passes a router that drops long packets, and ends with segments that nearly fill the path. Either the router reports
// its MTU, or it is a black hole.
func TestSegmentsFitThePath(t *testing.T) {
	t.Parallel()
	testenv.Slow(t, "waits for retransmission timeouts")
	for _, c := range []struct {
		name, at  string
		mtu, want int // want is the payload of a full segment
		silent    bool
	}{
		{"IPv4 black hole", "10.77.0.2", 1300, 1248, true},
		{"IPv6 black hole", "fd77::2", 1300, 1228, true},
		{"IPv4", "10.77.0.2", 1300, 1248, false},
		{"IPv6", "fd77::2", 1300, 1228, false},
		{"IPv4 below the floor", "10.77.0.2", 300, 500, false},
	} {
		t.Run(c.name, func(t *testing.T) {
			needs(t)
			t.Parallel()
			h, router, client := newNarrowPath(t)
			client.Run("ip", "link", "set", "narrow", "mtu", "1500") // so that its MSS does not reveal the path's
			router.Run("ip", "link", "set", "narrow", "mtu", strconv.Itoa(c.mtu))
			if c.silent { // the router's own packets, which are its ICMP errors, get lost
				router.Run("ip", "rule", "add", "iif", "lo", "ipproto", "icmp", "blackhole")
				router.Run("ip", "-6", "rule", "add", "iif", "lo", "ipproto", "ipv6-icmp", "to", "fd77::2", "blackhole")
			}
			l, err := api.New(h, api.Config{}).Net().Listen("tcp", "[::]:7")
			if err != nil {
				t.Fatal(err)
			}
			defer l.Close()
			var download net.Conn
			if err := client.Do(func() (err error) {
				download, err = net.DialTimeout("tcp", net.JoinHostPort(c.at, "7"), time.Minute)
				return err
			}); err != nil {
				t.Fatal(err)
			}
			defer download.Close()
			served, err := l.Accept()
			if err != nil {
				t.Fatal(err)
			}
			defer served.Close()
			download.SetDeadline(time.Now().Add(testenv.Patience))
			sent, got := bytes.Repeat([]byte("ringtail "), 4000), make([]byte, 9*4000)
			for range 50 {
				served.Write(sent)
				if _, err := io.ReadFull(download, got); err != nil || !bytes.Equal(got, sent) {
					t.Fatalf("the download has failed or differs: %v", err)
				}
			}
			o, err := served.(*api.Conn).Option(api.MaxSegment(0))
			mss, _ := o.(api.MaxSegment)
			if timeouts := h.Stats().TCP.Timeouts; err != nil || int(mss) > c.want || int(mss) <= c.want-8 || c.silent && timeouts == 0 {
				t.Errorf("the MSS is %d after %d timeouts, want %d or a little less: %v", mss, timeouts, c.want, err)
			}
		})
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
