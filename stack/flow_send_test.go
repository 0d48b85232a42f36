package stack

import (
	"net/netip"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// TestFlowsSendStreams writes more than a segment at a time, under conditions that delay or stop the sender.
func TestFlowsSendStreams(t *testing.T) {
	for name, converse := range map[string]func(c *testPeer){
		"without delay": func(c *testPeer) {
			for range 10 {
				c.write(20_000)
			}
		},
		"acknowledgements come late": func(c *testPeer) {
			c.acks = false
			c.write(60_000)
			for end := uint32(3000); end < 60_000; end += 4321 {
				c.pass(30 * time.Millisecond)
				c.acknowledge(min(end, c.sent()))
			}
		},
		"the window is small, and grows": func(c *testPeer) {
			c.window = 20
			c.acknowledge(c.sent())
			c.write(30_000)
			for range 5 {
				c.window *= 2
				c.sendSegment(ack, nil) // acknowledges nothing new
				c.pass(10 * time.Millisecond)
			}
		},
		"the window closes": func(c *testPeer) {
			c.window = 40
			c.acknowledge(c.sent())
			c.acks = false
			c.write(30_000)
			c.window = 0
			c.acknowledge(c.sent())
			c.pass(3 * time.Second)
			c.window, c.acks = 1<<15, true
			c.acknowledge(c.sent())
		},
		"the peer falls silent": func(c *testPeer) {
			c.acks = false
			c.write(30_000)
			c.pass(2 * time.Second) // the host retransmits
		},
		"the peer sends, too": func(c *testPeer) {
			for range 5 {
				c.acks = false
				c.write(30_000)
				c.sendSegment(psh|ack, make([]byte, 500)) // no read waits
				c.settle()
				c.acks = true
				c.acknowledge(c.sent())
				c.settle()
				c.result(c.read(500))
			}
		},
		"small writes wait": func(c *testPeer) {
			c.acks = false
			for i := range 100 {
				c.write(500 + 37*i)
			}
		},
		"Nagle's rule": func(c *testPeer) {
			c.option(api.NoDelay(false))
			c.write(1)
			for range 5 {
				c.acks = false
				c.write(5000)
				c.write(100)
				c.sendSegment(ack, nil)
				c.acks = true
				c.acknowledge(c.sent())
				c.pass(time.Second)
			}
		},
		"it ends with bytes that wait": func(c *testPeer) {
			c.acks = false
			c.write(60_000)
			c.do(api.Request{Kind: api.KindShutdown, Sock: c.s, How: api.ShutWrite})
		},
	} {
		t.Run(name, func(t *testing.T) {
			inBothFamilies(t, func(t *testing.T, c *testPeer) {
				converse(c)
				c.acks = true
				c.acknowledge(c.sent())
				c.pass(10 * time.Second)
				if s := c.h.Stats().Conns[1]; s.SendQueue > 0 || c.sent() != c.written || c.hasGap() {
					t.Errorf("%d bytes were written: %+v; %+v", c.written, s, c.segments)
				}
			})
		})
	}
}

// hasGap reports whether the host has left out bytes of the stream.
func (c *testPeer) hasGap() bool {
	from := uint32(0)
	for _, s := range c.segments {
		if s.seq > from && s.end > s.seq {
			return true
		}
		if s.end > s.seq {
			from = max(from, s.end)
		}
	}
	return false
}

// TestStreamWaitsForTheDevice sends over a device that takes no frame for a while.
func TestStreamWaitsForTheDevice(t *testing.T) {
	onBothTCPs(t, Config{}, "IPv4", func(t *testing.T, c *testPeer) {
		c.dev.(*stuck).is.Store(true)
		c.write(20_000)
		c.write(20_000)
		if c.pass(time.Millisecond); c.sent() > 0 {
			t.Fatalf("the device has taken %d bytes", c.sent())
		}
		c.dev.(*stuck).is.Store(false)
		if c.delivers(40_000); c.hasGap() || c.h.Stats().TCP.Retransmits > 0 {
			t.Errorf("%+v", c.segments)
		}
	})
}

// A socket that sends datagrams faster than the device takes them leaves room for streams and for other sockets.
func TestFloodSharesTheDevice(t *testing.T) {
	onBothTCPs(t, Config{}, "IPv4", func(t *testing.T, c *testPeer) {
		udp := func() api.Socket { return c.do(api.Request{Kind: api.KindSocket, Network: api.UDP4}).NewSock }
		write := func(s api.Socket, to netip.AddrPort) flight {
			return submit(c.h, api.Request{Kind: api.KindWrite, Sock: s, Addr: to, Bufs: [][]byte{make([]byte, 1000)}})
		}
		flooding, other := udp(), udp()
		var last flight
		for range 3000 {
			last = write(flooding, c.peerAddr)
		}
		datagram := write(other, c.peerAddr)
		write(c.s, netip.AddrPort{})
		for c.sent() == 0 || len(datagram.done) == 0 {
			if len(last.done) > 0 {
				t.Fatalf("the flood is over; the stream has sent %d bytes, the other socket %d datagrams", c.sent(), len(datagram.done))
			}
			c.h.Turn()
			c.deliver()
		}
	})
}

// After a time at the memory limit the send buffer grows again, as far as a long path needs.
func TestSendBufferGrowsAfterMemoryLimit(t *testing.T) {
	const size = 256 << 10
	c := newTestPeer(t, Config{WriteBuffer: size, Limits: Limits{MemoryPerPeer: size / 2}}, "IPv4")
	c.acks = false
	write(c.h, c.s, make([]byte, 8*size))
	roundTrips := func(n int) {
		for range n {
			sent := c.sent()
			c.pass(50 * time.Millisecond)
			c.acknowledge(sent)
			c.settle()
		}
	}
	roundTrips(3)
	if s := c.h.Stats(); s.SmallBuffers != 1 {
		t.Fatalf("%d bytes are held, and %d buffers are small", s.Memory, s.SmallBuffers)
	}
	c.h.own.do(func() { *private[int](c.h.own.memory, "ledger.perPeer") = defaultPeerMemory }) // as if other connections of the peer had ended
	roundTrips(40)
	buffer := query(t, c.h, c.s, api.WriteBuffer(0)).(api.WriteBuffer)
	if s := c.h.Stats(); s.SmallBuffers != 0 || buffer <= size {
		t.Errorf("%d buffers are small, and the send buffer has %d bytes", s.SmallBuffers, buffer)
	}
}
