package stack

import (
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/ilist"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
)

// A crowd is a world whose host has many connections. It counts how many of them the host visits.
type crowd struct {
	*testPeer
	wire  *stacktest.Shrinking
	conns []*socket
	next  int // the number of the next connection

	turns           uint64 // when the present turn was first seen
	before, longest int    // the visits before that turn, and the most of any turn
}

func newCrowd(t *testing.T, cfg Config) *crowd {
	w := newWorld(t, 1)
	wire := &stacktest.Shrinking{Device: w.dev, MTU: w.dev.Info().MTU}
	w.dev = wire
	c := &crowd{testPeer: w.newPeer(cfg, "IPv4"), wire: wire}
	c.listen()
	c.do(api.Request{Kind: api.KindListen, Sock: c.listener, Backlog: 1000})
	c.onClock = c.observe
	return c
}

func (c *crowd) visits() int {
	e := c.h.own
	return e.sockets.open.Visits() + e.sockets.unconnected.Visits() + e.peers.closing.Visits() + e.flows.Stats().Visits + e.endpoints.Stats().Visits
}

// observe is called whenever the host reads its clock, which it does at the start of a turn, and after it has unlocked one.
func (c *crowd) observe() {
	c.longest = max(c.longest, c.visits()-c.before)
	free := c.h.own.loop.TryLock()
	if free {
		defer c.h.own.loop.Unlock() // last, because it may run the next turn
	}
	if free || c.h.own.turns != c.turns {
		c.turns, c.before = c.h.own.turns, c.visits()
	}
}

// knock sends the SYN of a new connection from 10.0.0.peer.
func (c *crowd) knock(peer int) {
	c.next++
	c.peerAddr = netip.AddrPortFrom(netip.AddrFrom4([4]byte{10, 0, 0, byte(peer)}), uint16(1024+c.next%60000))
	c.segments, c.ack = nil, 0
	c.say(syn, "")
}

// add adds n accepted connections with 10.0.0.peer.
func (c *crowd) add(n, peer int) {
	for range n {
		c.knock(peer)
		c.say(ack, "")
		c.accept()
		c.conns = append(c.conns, c.s)
	}
}

// upload sends up to n bytes on the last connection, until the host drops some.
func (c *crowd) upload(n int) {
	for first := c.seq; c.una == c.seq && int(c.seq-first) < n; {
		c.say(ack|psh, string(make([]byte, 1400))) // without PSH its ACK may be delayed for longer
		c.awaitDelayedACK()
	}
	c.seq = c.una
}

// closeAll closes the connections, whose peers do not answer.
func (c *crowd) closeAll() {
	for _, s := range c.conns {
		c.do(api.Request{Kind: api.KindClose, Sock: s})
	}
	c.conns = nil
}

func (c *crowd) refusedSYNs() uint64 {
	return c.h.Counters().Interfaces[0].Drops["rx-connection-limit"]
}

// chores are the work of a host that could depend on the number of its connections. The host has those of a crowd, and a
// limit of one more, which has to be for a peer of its own.
var chores = []struct {
	name      string
	visitsAll bool
	do        func(c *crowd)
}{
	{"one peer holds much", false, func(c *crowd) {
		c.add(1, 250)
		c.upload(c.h.own.cfg.Limits.MemoryPerPeer)
		if c.pass(3 * time.Second); c.h.Counters().SmallBuffers != 1 {
			c.t.Errorf("%d connections have small buffers", c.h.Counters().SmallBuffers)
		}
	}},
	{"counters", false, func(c *crowd) {
		if s := c.h.Counters(); s.Sockets != len(c.conns)+1 || s.PeerConns != len(c.conns) {
			c.t.Errorf("%d sockets and %d connections of peers", s.Sockets, s.PeerConns)
		}
	}},
	{"listeners", false, func(c *crowd) {
		if l := c.h.Listeners(); len(l) != 1 || l[0].State != "LISTEN" {
			c.t.Errorf("the listeners are %+v", l)
		}
	}},
	{"bind", false, func(c *crowd) {
		s := c.socket()
		if r := c.result(submit(c.h, api.Request{Kind: api.KindBind, Sock: s, Addr: c.hostAddr})); r.Err != syscall.EADDRINUSE {
			c.t.Errorf("a bind to the listener's port: %v", r.Err)
		}
		c.do(api.Request{Kind: api.KindBind, Sock: s, Addr: netip.AddrPortFrom(c.hostAddr.Addr(), 81)})
		c.do(api.Request{Kind: api.KindClose, Sock: s})
	}},
	{"refused SYN", false, func(c *crowd) {
		if c.knock(251); c.refusedSYNs() != 1 {
			c.t.Error("the SYN was not refused")
		}
	}},
	{"listing", true, func(c *crowd) {
		if n := len(c.h.Stats().Conns); n != len(c.conns)+1 {
			c.t.Errorf("%d sockets are listed", n)
		}
	}},
	{"smaller MTU", true, func(c *crowd) {
		c.wire.MTU = 1300
		c.pass(time.Second)
		if mtu := c.h.own.links[0].bridge.MTU(); mtu != 1300 {
			c.t.Errorf("the MTU is %d", mtu)
		}
	}},
	{"loss of another address", true, func(c *crowd) { c.h.own.do(func() { c.h.own.abortConnections(netip.MustParseAddr("fd00::1")) }) }},
	{"refused SYNs beside closed connections", true, func(c *crowd) {
		c.closeAll()
		c.add(1, 250) // in place of the one with unread bytes, which was reset
		c.pass(time.Second)
		for range 10 {
			c.knock(251)
		}
		if n := c.refusedSYNs(); n != 11 {
			c.t.Errorf("%d SYNs were refused", n)
		}
	}},
}

func TestTurnsVisitFewConnections(t *testing.T) {
	const n = 5 * ilist.StepSize
	forEachTCP(t, func(t *testing.T, cfg Config) {
		cfg.Limits = Limits{Conns: n + 1, MemoryPerPeer: 256 << 10}
		c := newCrowd(t, cfg)
		c.add(n, 2)
		c.h.Counters() // on gVisor's TCP a count has to find the new connections idle
		for _, chore := range chores {
			before := c.visits()
			c.longest = 0
			chore.do(c)
			c.settle()
			if all := c.visits() - before; c.longest > 4*ilist.StepSize || !chore.visitsAll && all > n/10 {
				t.Errorf("%s: %d visits to %d connections, %d of them in one turn", chore.name, all, n, c.longest)
			}
		}
	})
}

// A host answers a request on all its connections while its device is full. The turns that follow do not try each of them.
func TestTurnsVisitFewBlockedFlows(t *testing.T) {
	const n = 5 * ilist.StepSize
	c := newCrowd(t, Config{})
	var peers []testPeer
	for range n {
		c.add(1, 2)
		peers = append(peers, *c.testPeer)
	}
	c.acks = false
	full := &c.dev.(*stuck).is
	full.Store(true)
	for _, p := range peers {
		c.peerAddr, c.seq, c.ack = p.peerAddr, p.seq, p.ack
		c.say(ack, "request")
		c.do(api.Request{Kind: api.KindWrite, Sock: p.s, Bufs: [][]byte{make([]byte, 1000)}})
	}
	before := c.visits()
	c.h.Turn()
	pendingAcks := *private[int](&c.h.own.flows, "numPendingAcks") // each turn visits these
	if blocked, visits := *private[int](&c.h.own.flows, "blocked.n"), c.visits()-before+pendingAcks; blocked < n/2 || visits > 10 {
		t.Errorf("a turn makes %d visits to %d blocked flows", visits, blocked)
	}
	full.Store(false)
	c.settle()
	for _, s := range c.h.Stats().Conns[1:] {
		if s.InFlight != 1000 {
			t.Fatalf("a connection has not sent its message: %+v", s)
		}
	}
}

// Each connection that counts towards the limit is listed.
func TestStatsListWhatCounts(t *testing.T) {
	forEachTCP(t, func(t *testing.T, cfg Config) {
		cfg.Limits.Conns = 3
		c := newCrowd(t, cfg)
		c.add(1, 2)
		c.acks = false
		c.write(100)
		c.closeAll()
		c.add(1, 3)
		c.knock(4)
		c.say(ack, "")
		c.say(ack, "early")
		c.knock(5)
		s := c.h.Stats()
		if c.refusedSYNs() != 1 || len(s.Conns) != 2 || len(s.Unowned) != 2 {
			t.Fatalf("%d SYNs were refused; open: %+v; others: %+v", c.refusedSYNs(), s.Conns, s.Unowned)
		}
		if u := s.Unowned[0]; u.Peer.String() != "10.0.0.4:1027" || u.Local != c.hostAddr || u.State != "ESTABLISHED" || u.RecvQueue != 5 {
			t.Errorf("the connection that waits for its accept: %+v", u)
		}
		if u := s.Unowned[1]; u.Peer.String() != "10.0.0.2:1025" || u.State != "FIN-WAIT1" || u.SendQueue != 100 {
			t.Errorf("the closed connection: %+v", u)
		}
	})
}

// A closed connection that makes no progress stays only until the host needs its place or its memory.
func TestLimitsReclaimClosedConnections(t *testing.T) {
	const size = 100 << 10
	for name, test := range map[string]struct {
		limits Limits
		left   int
	}{
		"no limit":    {Limits{}, 1},
		"connections": {Limits{Conns: 2}, 0},
		"memory":      {Limits{MemoryPerPeer: size / 2}, 0},
	} {
		t.Run(name, func(t *testing.T) {
			c := newCrowd(t, Config{Limits: test.limits})
			c.acks = false
			c.add(1, 2)
			c.write(size)
			c.closeAll()
			c.add(1, 3)
			c.write(1) // its peer is silent too, but the program still has it
			left := func(after time.Duration) int {
				c.pass(after)
				c.knock(4)
				return len(c.h.Stats().Unowned)
			}
			if left(time.Minute/2) != 1 {
				t.Fatal("the connection has ended too early")
			}
			if n, s := left(time.Minute), c.h.Stats(); n != test.left || s.Conns[1].State != "ESTABLISHED" || n == 0 && s.Memory > 1000 {
				t.Errorf("%d closed connections are left, %d bytes, and %+v", n, s.Memory, s.Conns[1])
			}
		})
	}
}
