package stack

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"testing/synctest"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// All IPv6 addresses of a /64 count as one peer.
func TestPrefixIsOnePeer(t *testing.T) { forEachTCP(t, testPrefixIsOnePeer) }

func testPrefixIsOnePeer(t *testing.T, cfg Config) {
	synctest.Test(t, func(t *testing.T) {
		da, db, err := loopback.Pair(loopback.Config{})
		if err != nil {
			t.Fatal(err)
		}
		a := host(t, Config{}, "a", da, "fd00::1/64", "fd00::2/64", "fd00::3/64", "fd00:0:0:1::1/64")
		b := host(t, Config{TCP: cfg.TCP, Limits: Limits{ConnsPerPeer: 2}}, "b", db, "fd00::b/64", "fd00:0:0:1::b/64")
		ready(t, a, b)
		connect := func(from, to string) (connected, accepted flight) {
			l := listen(t, b, api.TCP, to)
			accepted = submit(b, api.Request{Kind: api.KindAccept, Sock: l})
			s := socketOf(t, a, api.TCP)
			ok(t, a, api.Request{Kind: api.KindBind, Sock: s, Addr: netip.AddrPortFrom(netip.MustParseAddr(from), 0)})
			return submit(a, api.Request{Kind: api.KindConnect, Sock: s, Addr: netip.MustParseAddrPort(to)}), accepted
		}
		for i, from := range []string{"fd00::1", "fd00::2"} {
			connected, accepted := connect(from, netip.AddrPortFrom(netip.MustParseAddr("fd00::b"), uint16(80+i)).String())
			if r := await(t, a, connected); r.Err != nil {
				t.Fatal(r.Err)
			}
			await(t, b, accepted) // the connection counts from then on
		}
		third, _ := connect("fd00::3", "[fd00::b]:90")
		synctest.Wait()
		if n := b.Stats().Interfaces[0].Drops["rx-connection-limit"]; n == 0 {
			t.Error("a third address of the same /64 gets in")
		}
		stillWaits(t, third)
		other, _ := connect("fd00:0:0:1::1", "[fd00:0:0:1::b]:91")
		if r := await(t, a, other); r.Err != nil {
			t.Errorf("another /64: %v", r.Err)
		}
	})
}

// newClient returns another peer without a connection, which has the given address and its own port.
func (c *testPeer) newClient(addr netip.Addr) *testPeer {
	c.nextPort()
	client := *c
	client.peerAddr = netip.AddrPortFrom(addr, c.peerAddr.Port())
	c.stations = append(c.stations, client.receive)
	return &client
}

// acceptAll returns the sockets that a listener or an interceptor has ready.
func (c *testPeer) acceptAll() (accepted []api.Result) {
	for {
		accept := submit(c.h, api.Request{Kind: api.KindAccept, Sock: c.listener})
		c.settle()
		if len(accept.done) == 0 {
			return accepted
		}
		accepted = append(accepted, <-accept.done)
	}
}

func (c *testPeer) refusals() uint64 {
	return c.h.Counters().Interfaces[0].Drops["rx-connection-limit"]
}

// forEachConnLimit runs a test for both limits, both TCPs, both families, and one and several cores.
func forEachConnLimit(t *testing.T, limit int, f func(t *testing.T, c *testPeer)) {
	for name, limits := range map[string]Limits{"Conns": {Conns: limit}, "ConnsPerPeer": {ConnsPerPeer: limit}} {
		for cores, family := range map[int]string{1: "IPv4", testCores: "IPv6"} {
			t.Run(fmt.Sprintf("%s %s on %d cores", name, family, cores), func(t *testing.T) {
				forEachTCP(t, func(t *testing.T, cfg Config) {
					f(t, newWorld(t, 1).newPeer(Config{TCP: cfg.TCP, Cores: cores, Limits: limits}, family))
				})
			})
		}
	}
}

// All SYNs of a burst arrive while the host is below its limits, and all handshakes complete before the first accept.
func TestBurstKeepsConnLimits(t *testing.T) {
	const limit, burst = 5, 20
	for name, backlog := range map[string]int{"backlog": 2 * burst, "cookies": limit + 1} {
		t.Run(name, func(t *testing.T) {
			forEachConnLimit(t, limit, func(t *testing.T, c *testPeer) {
				c.listen()
				c.do(api.Request{Kind: api.KindListen, Sock: c.listener, Backlog: backlog})
				var clients []*testPeer
				for range burst {
					client := c.newClient(c.peerAddr.Addr())
					client.say(syn, "")
					clients = append(clients, client)
				}
				for _, client := range slices.Backward(clients) { // the last ones have the cookies
					client.sendSegment(ack, nil)
				}
				c.settle()
				if n := len(c.acceptAll()); n != limit {
					t.Errorf("the program accepts %d connections, want %d", n, limit)
				}
				if c.refusals() == 0 {
					t.Error("no refusal is counted")
				}
			})
		})
	}
}

// fill opens connections from 10.0.0.peer until the host refuses one, and returns their number.
func (c *crowd) fill(peer int) (n int) {
	for {
		c.knock(peer)
		if len(c.segments) == 0 {
			return n
		}
		c.say(ack, "")
		c.accept()
		n++
	}
}

// One address may use 3/4 of the host's connections, unless the user has set its limit or the host intercepts.
func TestDefaultPeerLimitAppliesNearHostLimit(t *testing.T) {
	testenv.FullOnly(t, "thousands of connections")
	const conns = 5600
	for name, test := range map[string]struct {
		cfg        Config
		perPeer    int
		intercepts bool
		want       int
		logged     string
	}{
		"default":    {want: conns * 3 / 4, logged: "default limit for one peer"},
		"cores":      {cfg: Config{Cores: testCores}, want: conns * 3 / 4, logged: "default limit for one peer"},
		"gVisor":     {cfg: Config{TCP: TCPGVisor}, want: conns * 3 / 4, logged: "default limit for one peer"},
		"set":        {perPeer: defaultConnsPerPeer, want: defaultConnsPerPeer, logged: "raise --max-conns-per-peer"},
		"intercepts": {intercepts: true, want: defaultConnsPerPeer, logged: "raise --max-conns-per-peer"},
	} {
		t.Run(name, func(t *testing.T) {
			log := logTo(&test.cfg)
			test.cfg.Limits = Limits{Conns: conns, ConnsPerPeer: test.perPeer}
			c := newCrowd(t, test.cfg)
			c.onClock = nil
			if test.intercepts {
				c.socket(api.InterceptConfig{})
			}
			if n := c.fill(2); n != test.want {
				t.Errorf("one address has opened %d connections, want %d", n, test.want)
			}
			c.mustHaveLogged(log, test.logged)
			c.add(10, 3)
		})
	}
}

// The final ACK of a handshake is dropped at a limit, and its retransmission succeeds when there is room again.
func TestHandshakeWaitsAtConnLimit(t *testing.T) {
	forEachConnLimit(t, 1, func(t *testing.T, c *testPeer) {
		c.listen()
		c.do(api.Request{Kind: api.KindListen, Sock: c.listener, Backlog: 8})
		late := c.newClient(c.peerAddr.Addr())
		late.say(syn, "")
		c.nextPort()
		c.connect()
		late.say(ack, "")
		if n := c.refusals(); n != 1 || late.last().flags != syn|ack {
			t.Fatalf("%d refusals are counted, and the second client receives %+v", n, late.segments)
		}
		c.say(rst, "")
		c.do(api.Request{Kind: api.KindClose, Sock: c.s})
		c.h.Counters() // finds the endpoints of gVisor that have ended
		late.say(ack, "request")
		late.accept()
		late.mustRead("request")
	})
}

// A connection counts while it waits to be accepted, and no longer when its listener is closed.
func TestAcceptQueueCountsForPeer(t *testing.T) {
	c := newWorld(t, 1).newPeer(Config{}, "IPv4")
	c.listen()
	c.say(syn, "")
	c.say(ack, "")
	if n := c.h.Counters().PeerConns; n != 1 {
		t.Errorf("%d connections count before the accept, want 1", n)
	}
	c.do(api.Request{Kind: api.KindClose, Sock: c.listener})
	if n := c.h.Counters().PeerConns; n != 0 {
		t.Errorf("%d connections count after the close, want 0", n)
	}
}

// intercept makes the host intercept TCP, and the peer send to an address of another host.
func (c *testPeer) intercept(cfg api.InterceptConfig) {
	c.listener = c.socket(cfg)
	c.hostAddr = netip.MustParseAddrPort("198.51.100.7:80")
	if c.peerAddr.Addr().Is6() {
		c.hostAddr = netip.MustParseAddrPort("[2001:db8::7]:80")
	}
}

// The requests of one burst count together, and with the connections that the host has dialed.
func TestInterceptedBurstKeepsConnLimits(t *testing.T) {
	const limit = 3
	forEachConnLimit(t, limit, func(t *testing.T, c *testPeer) {
		c.answer()
		want := limit
		if c.h.own.cfg.Limits.Conns == limit {
			want--
		}
		c.intercept(api.InterceptConfig{})
		for range 4 * limit {
			c.newClient(c.peerAddr.Addr()).sendSegment(syn, nil)
		}
		c.settle()
		if n := len(c.acceptAll()); n != want || c.refusals() != uint64(4*limit-want) {
			t.Errorf("the program gets %d requests, want %d; %d refusals are counted", n, want, c.refusals())
		}
	})
}
