package stack

import (
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// forEachHandshake runs a test with a peer that has no connection yet. Its open makes one, in each way in turn.
func forEachHandshake(t *testing.T, f func(t *testing.T, c *testPeer, open func(...api.Option))) {
	for name, open := range map[string]func(*testPeer, ...api.Option){
		"accepted": func(c *testPeer, o ...api.Option) { c.listen(o...); c.connect() },
		"cookie":   func(c *testPeer, o ...api.Option) { c.listen(o...); c.useCookies(); c.connect() },
		"dialed":   (*testPeer).answer,
		"simultaneous": func(c *testPeer, o ...api.Option) {
			f := c.dial(o...)
			c.say(syn, "")
			c.seq--
			c.say(syn|ack, "")
			c.say(ack, "")
			if r := c.result(f); r.Err != nil {
				c.t.Fatal(r.Err)
			}
		},
	} {
		for _, family := range families {
			t.Run(name+" "+family, func(t *testing.T) {
				c := newWorld(t, 1).newPeer(Config{}, family)
				f(t, c, func(o ...api.Option) {
					t.Helper()
					if open(c, o...); c.s.flow == nil {
						t.Fatal("the connection is not on Ringtail's TCP")
					}
				})
			})
		}
	}
}

// useCookies takes the listener's backlog away, so that it answers each SYN with a cookie. It checks that with a SYN from another
// port: a listener that keeps no state does not repeat its SYN-ACK.
func (c *testPeer) useCookies() {
	c.t.Helper()
	c.do(api.Request{Kind: api.KindListen, Sock: c.listener})
	other := *c
	other.nextPort()
	c.stations = append(c.stations, other.receive)
	other.say(syn, "")
	if c.pass(2 * time.Second); len(other.segments) != 1 {
		c.t.Fatalf("the host has sent %+v, want one SYN-ACK with a cookie", other.segments)
	}
}

// endpoints returns how many endpoints gVisor has, without listeners.
func (h *Host) endpoints() (n int) {
	for _, e := range h.own.st.RegisteredEndpoints() {
		if ep, ok := e.(*tcp.Endpoint); ok && ep.EndpointState() != tcp.StateListen {
			n++
		}
	}
	return n
}

// The segment that completes a handshake may have payload and a FIN. So it is if the peer's first ACK was lost.
func TestHandshakeGetsTheLastSegment(t *testing.T) {
	for name, test := range map[string]struct {
		send     func(c *testPeer)
		want     string
		noCookie bool // a cookie is valid only with the peer's first sequence number
	}{
		"payload":         {send: func(c *testPeer) { c.say(ack, "question"); c.say(fin|ack, "") }, want: "question"},
		"FIN":             {send: func(c *testPeer) { c.say(fin|ack, "") }},
		"payload and FIN": {send: func(c *testPeer) { c.say(fin|ack, "question") }, want: "question"},
		"one burst": {want: "question", send: func(c *testPeer) {
			c.sendSegment(ack, nil)
			c.sendSegment(ack, []byte("quest"))
			c.say(fin|ack, "ion")
		}},
		"the first ACK is lost": {want: "question", send: func(c *testPeer) { c.pass(1500 * time.Millisecond); c.say(fin|ack, "question") }},
		"the first payload is late": {want: "question", noCookie: true, send: func(c *testPeer) {
			c.seq += 5
			c.say(fin|ack, "ion")
			c.seq -= 9
			c.say(ack, "quest")
			c.seq += 4
		}},
		"fragments": {want: "a question that has two fragments", send: func(c *testPeer) { c.sendFragments(fin|ack, "a question that has two fragments") }},
	} {
		for _, cookie := range []bool{false, true} {
			if cookie && test.noCookie {
				continue
			}
			for _, family := range families {
				t.Run(fmt.Sprintf("%s, cookie %v, %s", name, cookie, family), func(t *testing.T) {
					c := newWorld(t, 1).newPeer(Config{}, family)
					if c.listen(); cookie {
						c.useCookies()
					}
					c.say(syn, "")
					if test.send(c); c.una != c.seq {
						t.Errorf("before the accept %d is acknowledged, want %d", c.una, c.seq)
					}
					if n := c.h.own.st.Stats().TCP.CurrentConnected.Value(); n > 0 {
						t.Errorf("gVisor has %d connections", n)
					}
					if c.accept(); test.want != "" {
						c.mustRead(test.want)
					}
					c.mustRead("")
					c.write(10)
					c.delivers(10)
				})
			}
		}
	}
}

// A SYN gets a cookie, and its duplicate finds room in the backlog. The peer answers the first SYN-ACK, and Linux accepts that.
func TestCookieReplacesLaterHandshake(t *testing.T) {
	for _, family := range families {
		c := newWorld(t, 1).newPeer(Config{}, family)
		c.listen()
		c.useCookies()
		c.say(syn, "")
		cookie := c.first
		c.do(api.Request{Kind: api.KindListen, Sock: c.listener, Backlog: 1})
		c.seq--
		c.say(syn, "")
		c.first, c.ack, c.segments = cookie, cookie, nil
		c.say(ack, "question")
		if c.pass(time.Minute); len(c.segments) != 1 || c.last().flags != ack {
			t.Fatalf("the host has sent %+v, want one ACK", c.segments)
		}
		c.accept()
		c.mustRead("question")
	}
}

// sendFragments sends a segment in two fragments.
func (c *testPeer) sendFragments(flags byte, payload string) {
	id, whole := c.seq, c.segment(flags, []byte(payload))
	c.send(c.frames.packet(c.peerAddr.Addr(), c.hostAddr.Addr(), 6, whole[:32], 0, true, id))
	c.send(c.frames.packet(c.peerAddr.Addr(), c.hostAddr.Addr(), 6, whole[32:], 32, false, id))
	c.settle()
}

// The bytes of a segment that the IP layer reassembles have their place in the stream.
func TestFlowsTakeFragments(t *testing.T) {
	inBothFamilies(t, func(t *testing.T, c *testPeer) {
		c.sendSegment(ack, []byte("first, "))
		c.sendFragments(ack, "then one in two fragments, ")
		c.say(ack, "and last")
		c.mustRead("first, then one in two fragments, and last")
	})
}

// A connection that is reset in the accept queue is accepted with its bytes and its error.
func TestResetInAcceptQueue(t *testing.T) {
	forEachTCP(t, func(t *testing.T, cfg Config) {
		c := newWorld(t, 1).newPeer(cfg, "IPv4")
		c.listen()
		c.say(syn, "")
		c.say(ack, "question")
		c.say(rst, "")
		c.accept()
		c.mustRead("question")
		if r := c.result(c.read(1)); !errors.Is(r.Err, syscall.ECONNRESET) {
			t.Errorf("%+v", r)
		}
	})
}

// A connect fails if a reset follows the SYN-ACK at once, as some filters send it.
func TestResetEndsConnect(t *testing.T) {
	forEachTCP(t, func(t *testing.T, cfg Config) {
		c := newWorld(t, 1).newPeer(cfg, "IPv4")
		f := c.dial()
		c.sendSegment(syn|ack, nil)
		c.say(rst, "")
		if r := c.result(f); !errors.Is(r.Err, syscall.ECONNRESET) {
			t.Errorf("connected to %v: %v", r.Peer, r.Err)
		}
	})
}

// Connections that wait to be accepted fill the backlog. A handshake that completes meanwhile loses no byte.
func TestFlowsFillTheBacklog(t *testing.T) {
	c := newWorld(t, 1).newPeer(Config{}, "IPv4")
	c.listen()
	peers := []*testPeer{c}
	for i := range uint16(2) {
		p := *c
		p.peerAddr = netip.AddrPortFrom(c.peerAddr.Addr(), 9001+i)
		peers, c.stations = append(peers, &p), append(c.stations, p.receive)
	}
	for _, p := range peers {
		p.say(syn, "")
	}
	var waiting []*testPeer
	for _, p := range peers {
		if p.say(ack, p.peerAddr.String()); p.una != p.seq {
			waiting = append(waiting, p)
		}
	}
	if n := c.h.Stats().TCP.AcceptQueueFull; len(waiting) == 0 || n != uint64(len(waiting)) {
		t.Fatalf("%d connections are not acknowledged, and %d are counted", len(waiting), n)
	}
	for _, p := range peers {
		if slices.Contains(waiting, p) {
			p.seq = p.una
			p.say(ack, p.peerAddr.String())
		}
		p.accept()
		p.mustRead(p.peerAddr.String())
	}
}

// The connections in the accept queue are reset when their listener ends, and nothing of them stays.
func TestListenerResetsItsQueue(t *testing.T) {
	for name, end := range map[string]func(c *testPeer){
		"close":    func(c *testPeer) { c.do(api.Request{Kind: api.KindClose, Sock: c.listener}) },
		"shutdown": func(c *testPeer) { c.do(api.Request{Kind: api.KindShutdown, Sock: c.listener, How: api.ShutRead}) },
		"host":     func(c *testPeer) { c.h.Close(); c.deliver() },
	} {
		t.Run(name, func(t *testing.T) {
			c := newWorld(t, 1).newPeer(Config{}, "IPv4")
			c.listen()
			c.say(syn, "")
			c.say(ack, "question")
			if end(c); c.last().flags&rst == 0 || c.last().seq != 0 || c.h.own.flows.Len()+c.h.own.flows.Unaccepted().Len() > 0 {
				t.Errorf("sent %+v; %d flows are left", c.segments, c.h.own.flows.Len())
			}
		})
	}
}

// A handshake leaves no endpoint in gVisor, and keep-alives that were set before it begin with the connection.
func TestHandshakeStartsKeepAlives(t *testing.T) {
	forEachHandshake(t, func(t *testing.T, c *testPeer, open func(...api.Option)) {
		open(api.KeepAlive{On: true, Idle: time.Minute, Interval: time.Second, Count: 2})
		if n := c.h.endpoints(); n > 0 || slices.ContainsFunc(c.segments, func(s hostSegment) bool { return s.flags&(rst|fin) != 0 }) {
			t.Errorf("gVisor has %d endpoints, and the host has sent %+v", n, c.segments)
		}
		for range 3 {
			c.segments = nil
			c.pass(30 * time.Second)
			c.say(ack, "")
			if c.pass(time.Minute); len(c.segments) != 1 || c.last().flags != ack || int32(c.last().seq) != -1 {
				t.Fatalf("sent %+v, want one probe", c.segments)
			}
			c.say(ack, "")
		}
	})
}

// Both ends of a host's connection to itself are flows. So is a socket that is connected to its own port.
func TestHandshakeWithinAHost(t *testing.T) {
	for _, at := range []string{"127.0.0.1:80", "[::1]:80", "10.0.0.1:80", "[fd00::1]:80"} {
		for _, own := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, own port %v", at, own), func(t *testing.T) {
				c := newWorld(t, 1).newPeer(Config{}, "IPv4")
				near, to := c.socket(), netip.MustParseAddrPort(at)
				if c.s = near; own {
					c.do(api.Request{Kind: api.KindBind, Sock: near, Addr: to})
				} else {
					c.listen()
				}
				if c.do(api.Request{Kind: api.KindConnect, Sock: near, Addr: to}); !own {
					c.accept()
				}
				sent := c.h.Stats().TCP.SegmentsOut
				c.pass(3 * time.Hour)
				if s := c.h.Stats().TCP; s.SegmentsOut != sent || s.Resets > 0 || near.flow == nil || c.s.flow == nil || c.h.endpoints() > 0 {
					t.Errorf("%d endpoints; %d segments were sent at first: %+v", c.h.endpoints(), sent, s)
				}
				c.do(api.Request{Kind: api.KindWrite, Sock: near, Bufs: [][]byte{[]byte("question")}})
				c.do(api.Request{Kind: api.KindShutdown, Sock: near, How: api.ShutWrite})
				c.mustRead("question")
				c.mustRead("")
			})
		}
	}
}

// setPortRange changes the ephemeral ports of an idle host.
func setPortRange(h *Host, first, last uint16) {
	for _, e := range h.all {
		e.loop.Do(func() {
			e.st.SetPortRange(first, last)
			*private[uint16](&e.flows, "handshakes.ports.first") = first
			*private[uint16](&e.flows, "handshakes.ports.last") = last
		})
	}
}

// The port of a connection is in use until the end of TIME-WAIT, and no longer.
func TestFlowsReserveTheirPort(t *testing.T) {
	forEachHandshake(t, func(t *testing.T, c *testPeer, open func(...api.Option)) {
		if open(); c.listener != nil {
			c.do(api.Request{Kind: api.KindClose, Sock: c.listener})
		}
		setPortRange(c.h, c.hostAddr.Port(), c.hostAddr.Port())
		check := func(when string, bind, connect error) {
			t.Helper()
			s := c.socket(api.ReuseAddr(false))
			if r := c.result(submit(c.h, api.Request{Kind: api.KindBind, Sock: s, Addr: c.hostAddr})); !errors.Is(r.Err, bind) {
				t.Errorf("%s a bind returns %v, want %v", when, r.Err, bind)
			}
			closeSocket(t, c.h, s)
			f := submit(c.h, api.Request{Kind: api.KindConnect, Sock: c.socket(), Addr: c.peerAddr})
			if c.settle(); connect == nil {
				c.say(syn|ack, "")
			}
			if r := c.result(f); !errors.Is(r.Err, connect) {
				t.Errorf("%s a connect without another free port returns %v, want %v", when, r.Err, connect)
			}
		}
		check("while it is open", syscall.EADDRINUSE, syscall.EADDRNOTAVAIL)
		c.do(api.Request{Kind: api.KindClose, Sock: c.s})
		c.ack++
		c.say(fin|ack, "")
		c.pass(59 * time.Second)
		check("in TIME-WAIT", syscall.EADDRINUSE, syscall.EADDRNOTAVAIL)
		c.pass(2 * time.Second)
		check("after TIME-WAIT", nil, nil)
	})
}

// With ReuseAddr a socket can bind the port of a connection. It cannot connect to the same peer.
func TestConnectToAddressesOfFlow(t *testing.T) {
	for _, family := range families {
		c := newTestPeer(t, Config{}, family)
		c.do(api.Request{Kind: api.KindClose, Sock: c.listener})
		for _, from := range []netip.Addr{c.hostAddr.Addr(), netip.IPv6Unspecified()} {
			s := c.socket(api.ReuseAddr(true))
			c.do(api.Request{Kind: api.KindBind, Sock: s, Addr: netip.AddrPortFrom(from, 80)})
			if r := c.result(submit(c.h, api.Request{Kind: api.KindConnect, Sock: s, Addr: c.peerAddr})); !errors.Is(r.Err, syscall.EADDRNOTAVAIL) {
				t.Errorf("from %v: %v", from, r.Err)
			}
			closeSocket(t, c.h, s)
		}
		c.say(ack, "question")
		c.mustRead("question")
	}
}

// sendError sends an ICMP error about the host's segment with a relative number: "packet too big" with an MTU, or
// "no route" if that is 0.
func (c *testPeer) sendError(seq uint32, mtu uint16) {
	own, host := c.peerAddr.Addr(), c.hostAddr.Addr()
	reversed := testPeer{hostAddr: c.peerAddr, peerAddr: c.hostAddr, seq: c.first + seq}
	quoted := c.frames.packet(host, own, 6, reversed.segment(ack, make([]byte, 100)), 0, false, 0)[14:]
	proto, kinds := byte(1), [2][2]byte{{3, 0}, {3, 4}}
	if own.Is6() {
		proto, kinds = 58, [2][2]byte{{1, 0}, {2, 0}}
	}
	kind := kinds[min(mtu, 1)]
	b := append([]byte{kind[0], kind[1], 0, 0, 0, 0, byte(mtu >> 8), byte(mtu)}, quoted...)
	putSum(b, len(b), 2, proto, own, host)
	c.send(c.frames.packet(own, host, proto, b, 0, false, 0))
	c.settle()
}

// ICMP errors find a flow. One that quotes no segment in flight is old or forged (RFC 5927, section 4.1).
func TestFlowsGetICMPErrors(t *testing.T) {
	for family, headers := range map[string]uint32{"IPv4": 40, "IPv6": 60} {
		for quoted, counts := range map[uint32]bool{0: true, 1 << 20: false, 1<<32 - 1: false} {
			t.Run(fmt.Sprintf("%s, byte %d", family, int32(quoted)), func(t *testing.T) {
				c := newTestPeer(t, Config{}, family)
				c.acks = false
				c.write(1400)
				c.segments = nil
				c.sendError(quoted, 1300)
				if resent := len(c.segments) == 2 && c.segments[0].end == 1300-headers; resent != counts {
					t.Errorf("after an MTU of 1300 the host sent %+v", c.segments)
				}
				f := c.read(1)
				c.sendError(quoted, 0)
				c.pass(time.Minute)
				stillWaits(t, f) // RFC 1122, section 4.2.3.9
				c.pass(time.Hour)
				if r, want := c.result(f), map[bool]error{true: syscall.ENETUNREACH, false: syscall.ETIMEDOUT}[counts]; !errors.Is(r.Err, want) {
					t.Errorf("the connection ends with %v, want %v", r.Err, want)
				}
			})
		}
	}
}

// A flow goes on with what the handshake has agreed on. A cookie's timestamp may be up to 63 ms early.
func TestHandshakeKeepsTheAgreement(t *testing.T) {
	forEachHandshake(t, func(t *testing.T, c *testPeer, open func(...api.Option)) {
		c.timestamps, c.acks, c.window = true, false, 100
		c.pass(time.Hour)
		open()
		began, early := c.segments[0].TSVal, uint32(0)
		if strings.Contains(t.Name(), "cookie") {
			early = 63
		}
		c.pass(time.Second)
		c.say(ack, "")
		c.write(13_000)
		c.pass(time.Millisecond)
		if want := uint32(100 << 7); c.sent() > want || c.sent() < want*7/8 {
			t.Errorf("%d bytes were sent into a window of %d", c.sent(), want)
		}
		if n := c.last(); n.end-n.seq != map[bool]uint32{true: 1448, false: 1428}[c.peerAddr.Addr().Is4()] {
			t.Errorf("a full segment has %d bytes", n.end-n.seq)
		}
		c.say(ack, "first")
		echo := c.timestamp()
		c.seq++
		c.say(ack, "behind a gap")
		s := c.last()
		if len(s.SACKBlocks) == 0 || c.scale == 0 || c.end-c.una < 60_000 {
			t.Errorf("sent %+v with a window of %d, scale %d", s, c.end-c.una, c.scale)
		}
		if !s.TS || s.TSVal-began-1001 > early || s.TSEcr != echo {
			t.Errorf("1001 ms after %d the timestamp is %d; it echoes %d, want %d", began, s.TSVal, s.TSEcr, echo)
		}
	})
}

// A flow has the options that were set before the connect, or on the listener.
func TestHandshakeKeepsOptions(t *testing.T) {
	options := []api.Option{
		api.NoDelay(false), api.UserTimeout(time.Minute), api.Linger(time.Second), api.TTL(9), api.Congestion("bbr"),
		api.ReadBuffer(30_000), api.WriteBuffer(20_000), api.UnsentLimit(15_000), api.KeepAlive{On: true, Idle: time.Minute, Interval: 7 * time.Second, Count: 3},
	}
	forEachHandshake(t, func(t *testing.T, c *testPeer, open func(...api.Option)) {
		open(options...)
		c.write(10_000)
		c.delivers(10_000)
		for _, o := range options {
			if got := query(t, c.h, c.s, o); got != o {
				t.Errorf("%T was set to %v and is %v", o, o, got)
			}
		}
		if f := private[tcpconn.Conn](c.s.flow, "conn"); c.last().ttl != 9 || c.end-c.una > 30_000 || f.MaxReadBuffer+f.MaxWriteBuffer > 0 {
			t.Errorf("TTL %d, window %d, %+v", c.last().ttl, c.end-c.una, f.Options)
		}
	})
}

// Two hosts that differ only in their random numbers answer the same SYN with different sequence numbers (RFC 6528).
func TestSequenceNumbersDependOnASecret(t *testing.T) {
	numbers := map[uint32]bool{}
	for seed := range uint64(2) {
		c := newWorld(t, seed).newPeer(Config{TCP: TCPRingtail}, "IPv4")
		c.listen()
		for range 2 { // the first SYN fills the backlog, so the second gets a cookie
			c.nextPort()
			c.say(syn, "")
			numbers[c.first] = true
		}
		if n := c.h.Stats().TCP.CookiesSent; n != 1 {
			t.Errorf("%d cookies were sent, want 1", n)
		}
	}
	if len(numbers) != 4 {
		t.Errorf("four SYN-ACKs have the sequence numbers %v", numbers)
	}
}
