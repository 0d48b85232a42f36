package stack_test

import (
	"errors"
	"net"
	"net/netip"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack"
)

// A datagram to 255.255.255.255 is sent on the interface of its source address. Without a source it
// follows the routes, and without a route it takes the first interface.
func TestLimitedBroadcastChoosesItsInterface(t *testing.T) {
	route := func(to, via string) stack.Route {
		return stack.Route{To: netip.MustParsePrefix(to), Via: netip.MustParseAddr(via)}
	}
	for name, test := range map[string]struct {
		routes []stack.Route
		source net.IP
		want   int // the index of the interface
	}{
		"no route":            {},
		"default route":       {routes: []stack.Route{route("0.0.0.0/0", "10.0.1.9")}, want: 1},
		"source":              {source: net.IP{10, 0, 1, 1}, want: 1},
		"source before route": {routes: []stack.Route{route("0.0.0.0/0", "10.0.0.9")}, source: net.IP{10, 0, 1, 1}, want: 1},
	} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				cfg := stack.Config{Routes: test.routes}
				var receivers []net.PacketConn
				for _, network := range []string{"10.0.0.", "10.0.1."} {
					near, far := wire(t)
					cfg.Interfaces = append(cfg.Interfaces, port(near, network+"1/24"))
					receiver, err := host(t, stack.Config{Interfaces: []stack.Interface{port(far, network+"2/24")}}).ListenPacket("udp4", ":9")
					if err != nil {
						t.Fatal(err)
					}
					receivers = append(receivers, receiver)
				}
				sender := host(t, cfg)
				broadcastTwice(t, sender, test.source)
				for i, r := range receivers {
					if n := countDatagrams(r); i == test.want && n != 2 || i != test.want && n != 0 {
						t.Errorf("interface %d has sent %d datagrams; want both on interface %d", i, n, test.want)
					}
				}
				if _, err := sender.Dial("tcp", "255.255.255.255:9"); !errors.Is(err, syscall.ENETUNREACH) {
					t.Errorf("a dial of TCP returns %v", err)
				}
			})
		})
	}
}

// broadcastTwice sends a datagram from an unconnected socket, and one from a connected socket.
func broadcastTwice(t *testing.T, n *api.Net, source net.IP) {
	from, to := &net.UDPAddr{IP: source}, &net.UDPAddr{IP: net.IPv4bcast, Port: 9}
	unconnected, err := n.ListenPacket("udp", from.String())
	if err == nil {
		_, err = unconnected.WriteTo([]byte("a"), to)
	}
	if err != nil {
		t.Error("unconnected:", err)
	}
	connected, err := (&api.Dialer{Net: n, LocalAddr: from.AddrPort()}).Dial("udp", to.String())
	if err == nil {
		_, err = connected.Write([]byte("b"))
	}
	if err != nil {
		t.Error("connected:", err)
	}
}

func countDatagrams(c net.PacketConn) (n int) {
	c.SetReadDeadline(time.Now().Add(time.Second))
	for ; ; n++ {
		if _, _, err := c.ReadFrom(make([]byte, 1)); err != nil {
			return n
		}
	}
}
