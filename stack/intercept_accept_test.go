package stack

import (
	"errors"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// request sends a SYN to an interceptor, and returns the connect that accepts it.
func (c *testPeer) request() flight {
	c.t.Helper()
	c.say(syn, "")
	r := c.do(api.Request{Kind: api.KindAccept, Sock: c.listener})
	c.s = r.NewSock.(*socket)
	defer c.settle()
	return submit(c.h, api.Request{Kind: api.KindConnect, Sock: c.s, Addr: r.Peer})
}

// connectIntercepted is connect for an interceptor.
func (c *testPeer) connectIntercepted() {
	c.t.Helper()
	connect := c.request()
	c.say(ack, "")
	if err := c.result(connect).Err; err != nil {
		c.t.Fatal(err)
	}
}

// onInterceptors runs a test with the peer of an interceptor, for each TCP and IP version. The host also
// listens on the intercepted port, for all addresses.
func onInterceptors(t *testing.T, test func(t *testing.T, c *testPeer)) {
	forEachTCP(t, func(t *testing.T, cfg Config) {
		for _, family := range families {
			c := newTestPeer(t, Config{TCP: cfg.TCP}, family) // its connection resolves the MAC address
			c.option(api.Linger(0))
			c.do(api.Request{Kind: api.KindClose, Sock: c.s})
			c.segments = nil
			c.intercept(api.InterceptConfig{})
			test(t, c)
		}
	})
}

// A connection takes its request's place under the limits.
func TestInterceptedConnectionCountsOnce(t *testing.T) {
	onInterceptors(t, func(t *testing.T, c *testPeer) {
		counts := c.h.own.peers.counts
		c.connectIntercepted()
		if all, requests := counts.Total(), counts.Outside.Load(); all != 1 || requests != 0 {
			t.Errorf("one connection counts as %d, with %d requests", all, requests)
		}
		c.option(api.Linger(0))
		c.do(api.Request{Kind: api.KindClose, Sock: c.s})
		if n := c.h.Stats().PeerConns; n != 0 {
			t.Errorf("%d connections count after the close", n)
		}
	})
}

// A request polls gVisor's handshake, which Ringtail's TCP doesn't have.
func TestSlowHandshakeOfRequestCompletes(t *testing.T) {
	onInterceptors(t, func(t *testing.T, c *testPeer) {
		connect := c.request()
		c.pass(5 * time.Second)
		c.say(ack, "")
		if err := c.result(connect).Err; err != nil {
			t.Error(err)
		}
	})
}

func TestAcceptWithoutRouteFails(t *testing.T) {
	onInterceptors(t, func(t *testing.T, c *testPeer) {
		c.say(syn, "")
		r := c.do(api.Request{Kind: api.KindAccept, Sock: c.listener})
		c.h.own.do(func() { c.h.own.st.SetRouteTable(nil) })
		err := c.result(submit(c.h, api.Request{Kind: api.KindConnect, Sock: r.NewSock, Addr: r.Peer})).Err
		isUnreachable := errors.Is(err, syscall.ENETUNREACH) || errors.Is(err, syscall.EHOSTUNREACH)
		if n := c.h.Stats().PeerConns; !isUnreachable || n != 0 || len(c.segments) > 0 {
			t.Errorf("%v, with %d connections counted and the segments %v", err, n, c.segments)
		}
	})
}

// The SYN that ends TIME-WAIT is a request at once, and does not reach a listener on the same port.
func TestSYNInTimeWaitIsIntercepted(t *testing.T) {
	onInterceptors(t, func(t *testing.T, c *testPeer) {
		c.connectIntercepted()
		c.do(api.Request{Kind: api.KindClose, Sock: c.s})
		c.ack++ // for the host's FIN
		c.say(fin|ack, "")
		if n := c.h.Stats().TimeWaits; n != 1 {
			t.Fatalf("%d connections are in TIME-WAIT", n)
		}
		c.seq += 1000
		c.connectIntercepted()
	})
}

// A listener for all addresses gets no SYN for an address that a connection has borrowed.
func TestListenerGetsNoInterceptedSYN(t *testing.T) {
	onInterceptors(t, func(t *testing.T, c *testPeer) {
		for range 2 {
			c.connectIntercepted()
			c.peerAddr = netip.AddrPortFrom(c.peerAddr.Addr(), c.peerAddr.Port()+1)
		}
	})
}

// Unlike package net's options, api.Linger is never posted, because its caller would miss an error.
func TestLingerNeedsNoOpOnAnIdleCore(t *testing.T) {
	c := newTestPeer(t, Config{}, "IPv4")
	for _, linger := range []api.Linger{0, 5, -7} {
		isDirect := c.s.SetOption(linger)
		got := c.s.flow.Linger()
		if c.option(linger); !isDirect || got != c.s.flow.Linger() {
			t.Errorf("%d is set directly: %v, as %d; an op sets %d", linger, isDirect, got, c.s.flow.Linger())
		}
	}
	c.h.own.loop.Lock()
	isDirect := c.s.SetOption(api.Linger(0))
	c.h.own.loop.Unlock()
	if isDirect {
		t.Error("a busy core takes the option without an op")
	}
}

// The next request gets the socket's spare kind, and the socket itself may be reused after its close.
func TestInterceptedSocketIsReusable(t *testing.T) {
	c := newWorld(t, 1).newPeer(Config{}, "IPv4")
	c.intercept(api.InterceptConfig{})
	connect := c.request()
	kind := c.s.kind.(*request).base
	c.say(ack, "")
	c.result(connect)
	if isKept := c.h.own.newUnconnected() == kind; !isKept || !c.s.isReusable {
		t.Errorf("the kind is kept: %v; the socket is reusable: %v", isKept, c.s.isReusable)
	}
}
