package stack

import (
	"fmt"
	"net/netip"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// startHandshakes sends n SYNs from the ports of one address, and returns their clients.
func (c *testPeer) startHandshakes(addr netip.Addr, n int) (clients []*testPeer) {
	for range n {
		client := c.newClient(addr)
		client.say(syn, "")
		clients = append(clients, client)
	}
	return clients
}

// hasScaling reports whether the host's SYN-ACK had a window scale. A cookie for a client without
// timestamps has none.
func (c *testPeer) hasScaling() bool { return c.scale > 0 }

func newListenerWithBacklog(t *testing.T, backlog int) *testPeer {
	c := newFloodedHost(newWorld(t, 1), 1)
	c.timestamps = false
	c.do(api.Request{Kind: api.KindListen, Sock: c.listener, Backlog: backlog})
	return c
}

// Addresses behind the gateway of a flooded host.
var (
	flooder     = netip.MustParseAddr("100.0.0.1")
	slowClient  = netip.MustParseAddr("100.0.0.2")
	otherClient = netip.MustParseAddr("100.0.0.3")
)

// Linux stops using cookies about 9 s after a flood.
func TestListenerRecoversFromFlood(t *testing.T) {
	for _, backlog := range []int{2, 64} {
		t.Run(fmt.Sprint("backlog ", backlog), func(t *testing.T) {
			c := newListenerWithBacklog(t, backlog)
			c.flood(100, 100)
			first := c.startHandshakes(otherClient, 1)[0]
			if first.hasScaling() {
				t.Error("a client gets no cookie during the flood")
			}
			first.say(ack, "")
			s := c.h.Counters()
			if s.HalfOpen != backlog || s.TCP.CookiesSent != uint64(101-backlog) || s.TCP.CookiesAccepted != 1 {
				t.Errorf("%d connections are half-open, with the counters %+v", s.HalfOpen, s.TCP)
			}
			c.pass(9 * time.Second)
			if !c.startHandshakes(otherClient, 1)[0].hasScaling() {
				t.Error("a client still gets a cookie after 9 s")
			}
			s = c.h.Counters()
			if s.HalfOpen > backlog/2+1 || s.HalfOpen+int(s.TCP.HalfOpenEvicted) != backlog+1 {
				t.Errorf("after 9 s, %d connections are half-open and %d were evicted", s.HalfOpen, s.TCP.HalfOpenEvicted)
			}
			c.pass(70 * time.Second)
			if n := c.h.Counters().HalfOpen; n != 0 {
				t.Errorf("%d connections stay half-open", n)
			}
		})
	}
}

// The slow client has the oldest handshake, and keeps it because another peer has more.
func TestListenerEvictsLargestPeerFirst(t *testing.T) {
	const backlog = 32
	c := newListenerWithBacklog(t, backlog)
	slow := c.startHandshakes(slowClient, 1)[0]
	c.pass(100 * time.Millisecond)
	c.startHandshakes(flooder, backlog)
	c.pass(1500 * time.Millisecond)
	if c.startHandshakes(flooder, 1)[0].hasScaling() {
		t.Error("the peer that fills the backlog gets no cookie")
	}
	if !c.startHandshakes(otherClient, 1)[0].hasScaling() {
		t.Error("another peer gets a cookie")
	}
	c.pass(20 * time.Second)
	slow.say(ack, "request")
	slow.accept()
	slow.mustRead("request")
}

// A client whose final ACK has met a full accept queue believes that it is connected. Evicting its
// handshake would reset it.
func TestAnsweredHandshakesAreNotEvicted(t *testing.T) {
	const backlog = 16
	c := newListenerWithBacklog(t, backlog)
	late := c.startHandshakes(slowClient, backlog-1)
	for range backlog + 1 {
		c.startHandshakes(otherClient, 1)[0].say(ack, "")
	}
	for _, client := range late {
		client.say(ack, "")
	}
	c.pass(20 * time.Second)
	if s := c.h.Counters(); s.HalfOpen != len(late) {
		t.Errorf("%d of %d handshakes are left, with the counters %+v", s.HalfOpen, len(late), s.TCP)
	}
}

// answerRequests accepts all requests that an interceptor has ready, and returns their connects.
func (c *testPeer) answerRequests(n int) (connects []flight) {
	for range n {
		r := c.do(api.Request{Kind: api.KindAccept, Sock: c.listener})
		connects = append(connects, submit(c.h, api.Request{Kind: api.KindConnect, Sock: r.NewSock, Addr: r.Peer}))
	}
	c.settle()
	return connects
}

// One guest's unanswered handshakes fill the backlog. Over IPv6 all guests share a /64.
func TestInterceptSharesBacklog(t *testing.T) {
	const backlog = 8
	for cores, family := range map[int]string{1: "IPv4", testCores: "IPv6"} {
		t.Run(fmt.Sprintf("%s on %d cores", family, cores), func(t *testing.T) {
			forEachTCP(t, func(t *testing.T, cfg Config) {
				c := newWorld(t, 1).newPeer(Config{TCP: cfg.TCP, Cores: cores}, family)
				c.intercept(api.InterceptConfig{Backlog: backlog})
				drops := func() uint64 { return c.h.Counters().Interfaces[0].Drops["rx-intercept-backlog"] }
				greedy := c.peerAddr.Addr()
				c.startHandshakes(greedy, backlog+1)
				connects := c.answerRequests(backlog)
				if n := drops(); n != 1 {
					t.Errorf("%d SYNs are dropped, want 1", n)
				}

				// Each guest gets its request in, until both have the same share.
				c.startHandshakes(greedy.Next(), backlog)
				c.answerRequests(backlog / 2)
				evicted := 0
				for _, connect := range connects {
					evicted += len(connect.done)
				}
				if n := c.h.Counters().PeerConns; evicted != backlog/2 || n != backlog || drops() != 1+backlog {
					t.Errorf("%d handshakes are evicted, %d requests count, and %d drops", evicted, n, drops())
				}

				c.pass(4 * time.Second)
				c.startHandshakes(greedy, 1) // takes the place of an old handshake
				c.answerRequests(1)
			})
		})
	}
}

func TestInterceptSharesUDPBacklog(t *testing.T) {
	const backlog = 8
	c := newWorld(t, 1).newPeer(Config{}, "IPv4")
	c.listener = c.do(api.Request{Kind: api.KindSocket, Network: api.UDP}).NewSock
	c.do(api.Request{Kind: api.KindOption, Sock: c.listener, Opt: api.InterceptConfig{Backlog: backlog}})
	send := func(from netip.AddrPort) {
		c.send(ether(c.world.mac(), c.mac, 0x0800, udp4(from, netip.MustParseAddrPort("198.51.100.7:53"), nil)))
		c.settle()
	}
	for range 2 * backlog {
		c.nextPort()
		send(c.peerAddr)
	}
	other := netip.MustParseAddrPort("10.0.0.3:9000")
	send(other)
	requests := c.acceptAll()
	if len(requests) != backlog || requests[backlog-1].Peer != other {
		t.Errorf("the program gets %d requests, want %d with the last one from %v", len(requests), backlog, other)
	}
}
