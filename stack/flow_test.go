package stack

import (
	"errors"
	"net/netip"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
)

// A peer resets a connection, which the program has not closed yet, and connects again from the same port.
func TestFlowsDistinguishConnections(t *testing.T) {
	onBothTCPs(t, Config{}, "IPv4", func(t *testing.T, c *testPeer) {
		old := c.s
		c.say(rst|ack, "")
		c.seq += 1 << 20
		c.connect()
		closeSocket(t, c.h, old)
		c.say(ack, "question")
		c.mustRead("question")
	})
}

// If the device has no frame for an acknowledgement, the host sends it later.
func TestFlowsAcknowledgeWhenThereIsRoom(t *testing.T) {
	onBothTCPs(t, Config{}, "IPv4", func(t *testing.T, c *testPeer) {
		c.dev.(*stuck).is.Store(true)
		c.say(ack, "question")
		c.mustRead("question")
		if c.una == c.seq || !c.h.own.hasBacklog.Load() {
			t.Error("the host does not wait for room")
		}
		c.dev.(*stuck).is.Store(false)
		c.segments = nil
		if c.settle(); len(c.segments) != 1 || c.una != c.seq {
			t.Errorf("sent %+v, want the acknowledgement", c.segments)
		}
	})
}

// A write with api.Acked is complete when the peer has acknowledged its last byte.
func TestFlowsCompleteAckedWritesByAcknowledgement(t *testing.T) {
	forEachTCP(t, func(t *testing.T, cfg Config) {
		cfg.Acked = true
		c := newWorld(t, 1).newPeer(cfg, "IPv6")
		c.answer(api.Acked)
		c.acks = false
		f := write(c.h, c.s, make([]byte, 100))
		c.settle()
		c.acknowledge(99)
		c.settle()
		stillWaits(t, f)
		c.acknowledge(100)
		if r := c.result(f); r.Err != nil || r.N != 100 {
			t.Errorf("%+v", r)
		}
	})
}

// An idle connection is probed after its idle time, and ends if the peer does not answer.
func TestFlowsProbeSilentConnectionsOnly(t *testing.T) {
	onBothTCPs(t, Config{}, "IPv4", func(t *testing.T, c *testPeer) {
		c.option(api.KeepAlive{On: true, Idle: 5 * time.Second, Interval: time.Second, Count: 3})
		probesWithin := func(d time.Duration, want int) {
			t.Helper()
			c.segments = nil
			if c.pass(d); len(c.segments) != want {
				t.Errorf("within %v the host sent %+v, want %d probes", d, c.segments, want)
			}
		}
		for range 3 {
			c.say(ack, "ping")
			c.mustRead("ping")
			probesWithin(4900*time.Millisecond, 0)
			probesWithin(1500*time.Millisecond, 2) // not answered, which no longer matters after the next segment
		}
		f := c.read(1)
		probesWithin(time.Second, 1)
		c.pass(time.Second)
		if r := c.result(f); !errors.Is(r.Err, syscall.ETIMEDOUT) {
			t.Errorf("the peer does not answer: %+v", r)
		}
	})
}

// After a peer has announced another link address, the next segment goes there.
func TestFlowsFollowTheLinkAddress(t *testing.T) {
	inBothFamilies(t, func(t *testing.T, c *testPeer) {
		for range 3 {
			c.write(10)
			c.mac[5]++
			c.announce(false)
			c.settle()
			if c.write(10); c.last().to != c.mac {
				t.Errorf("the segment went to %v, and not to %v", c.last().to, c.mac)
			}
		}
	})
}

// A peer that changes its link address without an announcement is found again, by neighbor unreachability detection.
func TestFlowsFindSilentlyMovedPeer(t *testing.T) {
	inBothFamilies(t, func(t *testing.T, c *testPeer) {
		c.write(10)
		c.mac[5]++
		c.write(10)
		c.until("the peer gets a segment", 5*time.Minute, func() bool { return c.last().to == c.mac })
	})
}

// Acknowledgements show that a neighbor is reachable, so the host does not ask for it (RFC 4861, section 7.3.1).
func TestFlowsConfirmTheNeighbor(t *testing.T) {
	for _, family := range families {
		for _, pause := range []time.Duration{300 * time.Millisecond, 3 * time.Second} {
			c := newTestPeer(t, Config{}, family)
			c.asked = 0
			for range 3 * time.Minute / pause {
				c.write(10)
				c.pass(pause)
			}
			if c.asked > 0 {
				t.Errorf("%s, a write every %v: the host has asked %d times", family, pause, c.asked)
			}
		}
	}
}

// An open connection follows the routes to another router.
func TestFlowsFollowTheRouter(t *testing.T) {
	for family, far := range map[string]string{"IPv4": "192.0.2.7:9000", "IPv6": "[2001:db8::7]:9000"} {
		c := newWorld(t, 1).newPeer(Config{}, family)
		router := c.peerAddr.Addr()
		c.peerAddr = netip.MustParseAddrPort(far)
		c.listen()
		for i := range uint32(3) {
			router, c.mac = router.Next(), hal.MAC{2, 0, 0, 0, 1, byte(i)}
			c.h.own.do(func() {
				c.h.own.st.AddStaticNeighbor(c.h.own.links[0].id, gv.Protocol(router), gv.Address(router), tcpip.LinkAddress(c.mac[:]))
				anywhere := gv.Subnet(netip.PrefixFrom(c.peerAddr.Addr(), 0).Masked())
				c.h.own.st.ReplaceRoute(tcpip.Route{Destination: anywhere, Gateway: gv.Address(router), NIC: c.h.own.links[0].id})
				c.h.own.ip.RoutesChanged(c.h.own.st.GetRouteTable())
				c.h.own.reconfigure()
			})
			if i == 0 {
				c.connect()
			}
			if c.write(10); c.sent() != 10*(i+1) {
				t.Errorf("%s: router %d gets no segment", family, i)
			}
		}
	}
}

// The receive window grows if the program reads all of it in a round trip.
func TestFlowsGrowTheReceiveWindow(t *testing.T) {
	const size = 64 << 10
	onBothTCPs(t, Config{ReadBuffer: size}, "IPv4", func(t *testing.T, c *testPeer) {
		for i := range 400 {
			f := c.read(2000)
			c.sendSegment(ack, make([]byte, 1400))
			if c.result(f); i%50 == 0 {
				c.pass(time.Millisecond)
			}
		}
		if c.end-c.una <= size {
			t.Errorf("the window has %d bytes", c.end-c.una)
		}
	})
}

// Stats counts each segment once, from the SYN on.
func TestFlowsAreCounted(t *testing.T) {
	forEachTCP(t, func(t *testing.T, cfg Config) {
		for _, dials := range []bool{false, true} {
			c := newWorld(t, 1).newPeer(cfg, "IPv4")
			want := TCPStats{Implementation: cfg.TCP, SegmentsIn: 4, Resets: 1}
			if dials {
				c.answer()
				c.say(ack, "question")
				want.ActiveOpens = 1
			} else {
				c.listen()
				c.say(syn, "")
				c.say(ack, "question")
				c.accept()
				want.PassiveOpens = 1
			}
			c.write(50)
			c.say(rst, "")
			s := c.h.Stats()
			want.SegmentsOut = uint64(len(c.segments))
			if ip := (IPStats{PacketsIn: 4, Delivered: 4, PacketsOut: s.IP.PacketsOut}); s.TCP != want || s.IP != ip {
				t.Errorf("dials: %v:\n got %+v, %+v\nwant %+v, %+v", dials, s.TCP, s.IP, want, ip)
			}
			if conn := s.Conns[len(s.Conns)-1]; conn.SegmentsOut != want.SegmentsOut || conn.SegmentsIn != 3+want.ActiveOpens || conn.RecvQueue != 8 {
				t.Errorf("dials: %v: %d segments were sent: %+v", dials, want.SegmentsOut, conn)
			}
		}
	})
}

// A connection ends, or is half closed, while bytes are unread. They can be read, and then reads and writes end as on Linux.
func TestFlowsEndBehindUnreadBytes(t *testing.T) {
	shutdown := func(how api.Shut) func(c *testPeer) {
		return func(c *testPeer) { c.do(api.Request{Kind: api.KindShutdown, Sock: c.s, How: how}) }
	}
	for name, test := range map[string]struct {
		end         func(c *testPeer)
		read, write error // a read without an error returns the end of the stream
	}{
		"CloseRead": {shutdown(api.ShutRead), nil, nil},
		"both":      {shutdown(api.ShutRead | api.ShutWrite), nil, syscall.EPIPE},
		"a FIN":     {func(c *testPeer) { c.say(fin|ack, "") }, nil, nil},
		"two FINs":  {func(c *testPeer) { shutdown(api.ShutWrite)(c); c.ack++; c.say(fin|ack, "") }, nil, syscall.EPIPE},
		"a reset":   {func(c *testPeer) { c.say(rst|ack, "") }, syscall.ECONNRESET, syscall.EPIPE},
	} {
		t.Run(name, func(t *testing.T) {
			onBothTCPs(t, Config{}, "IPv4", func(t *testing.T, c *testPeer) {
				c.say(ack, "last words")
				test.end(c)
				c.mustRead("last words")
				if r := c.result(c.read(1)); !errors.Is(r.Err, test.read) || r.EOF != (test.read == nil) {
					t.Errorf("a read returns %v, EOF %v; want %v", r.Err, r.EOF, test.read)
				}
				if r := c.result(write(c.h, c.s, []byte("late"))); !errors.Is(r.Err, test.write) {
					t.Errorf("a write returns %v, want %v", r.Err, test.write)
				}
			})
		})
	}
}

// The receive buffer becomes smaller than the bytes behind a gap. The segment that fills the gap is in the window.
func TestSmallerBufferKeepsTheWindow(t *testing.T) {
	onBothTCPs(t, Config{}, "IPv4", func(t *testing.T, c *testPeer) {
		gap := c.seq
		c.seq += 1400
		c.sendStream(5600, 1400)
		c.option(api.ReadBuffer(4096))
		c.seq = gap
		c.sendStream(1400, 1400)
		if next := c.readStream(gap, 7000); next != gap+7000 || c.una != next {
			t.Errorf("%d bytes are read, and %d acknowledged", next-gap, c.una-gap)
		}
	})
}

// The acknowledgement of a repeated segment echoes the new timestamp (RFC 7323, section 4.3). With the old one the peer
// would take the time since the lost acknowledgement for a round trip.
func TestRepeatedSegmentIsEchoed(t *testing.T) {
	c := newWorld(t, 1).newPeer(Config{}, "IPv4")
	c.timestamps = true
	c.answer()
	for range 2 {
		c.pass(time.Second)
		if c.say(ack, "again"); c.last().TSEcr != c.timestamp() {
			t.Errorf("echoed %d, want %d", c.last().TSEcr, c.timestamp())
		}
		c.seq -= 5
	}
}
