package stack

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
)

// forEachPeer runs a test with a peer of a host with several cores, on each TCP and in each family.
func forEachPeer(t *testing.T, f func(t *testing.T, c *testPeer, d *movingDevice)) {
	forEachTCP(t, func(t *testing.T, cfg Config) {
		cfg.Cores = testCores
		for _, family := range families {
			t.Run(family, func(t *testing.T) {
				forEachQueueCount(t, func(t *testing.T, w *world, d *movingDevice) { f(t, w.newPeer(cfg, family), d) })
			})
		}
	})
}

// nextPort makes c the peer of another connection.
func (c *testPeer) nextPort() {
	c.peerAddr, c.segments, c.written = netip.AddrPortFrom(c.peerAddr.Addr(), c.peerAddr.Port()+1), nil, 0
}

// converse checks that bytes pass both ways, wherever the peer's segments arrive.
func (c *testPeer) converse(d *movingDevice) {
	c.t.Helper()
	for q := range testCores {
		d.moveTo(q)
		c.say(ack, "hello")
		c.mustRead("hello")
		c.write(3000)
		c.delivers(c.written)
	}
	if slices.ContainsFunc(c.segments, func(s hostSegment) bool { return s.flags&rst != 0 }) {
		c.t.Errorf("the host has sent a reset: %+v", c.segments)
	}
}

// forgetHints does what many other connections do to the hints.
func forgetHints(h *Host) {
	slots := private[[1 << 14]atomic.Uint32](h.own.steer, "group.hints.slots")
	for i := range slots {
		if slot := &slots[i]; slot.Load() != 0 {
			slot.Store(0)
		}
	}
}

func TestCoresFollowAHandshakeThatMoves(t *testing.T) {
	forEachPeer(t, func(t *testing.T, c *testPeer, d *movingDevice) {
		c.listen()
		c.do(api.Request{Kind: api.KindListen, Sock: c.listener, Backlog: 8})
		for q := range testCores {
			c.nextPort()
			d.moveTo(q)
			c.say(syn, "")
			first := c.first
			d.moveTo(q + 1)
			c.seq--
			c.say(syn, "")
			if c.pass(1500 * time.Millisecond); c.first != first {
				t.Fatalf("a repeated SYN gets the sequence number %d, the first one %d", c.first, first)
			}
			forgetHints(c.h)
			d.moveTo(q + 2)
			c.say(ack, "")
			c.accept()
			c.converse(d)
		}
	})
}

// On gVisor's TCP, only the core that has made a SYN cookie can check it.
func TestCoresCheckSYNCookies(t *testing.T) {
	forEachPeer(t, func(t *testing.T, c *testPeer, d *movingDevice) {
		c.listen()
		c.do(api.Request{Kind: api.KindListen, Sock: c.listener}) // without a backlog each SYN gets a cookie
		for i := range 4 * testCores {
			c.nextPort()
			d.moveTo(i)
			if c.say(syn, ""); i%2 == 0 {
				d.moveTo(i + 1)
			} else {
				forgetHints(c.h) // as in a flood of SYNs
			}
			c.say(ack, "")
			c.accept()
			c.say(ack, "hello")
			c.mustRead("hello")
		}
		if n := c.h.own.st.Stats().TCP.ListenOverflowSynCookieSent.Value(); n == 0 && d.Info().Queues > 1 && !c.h.own.datapath.ownTCP {
			t.Error("no cookie was sent")
		}
	})
}

func TestCoresOpenSimultaneously(t *testing.T) {
	forEachPeer(t, func(t *testing.T, c *testPeer, d *movingDevice) {
		for range testCores {
			c.nextPort()
			connect := c.dial()
			d.moveTo(c.s.Core() + 1)
			c.say(syn, "")
			if c.last().flags != syn|ack {
				t.Fatalf("the host has sent %+v", c.segments)
			}
			d.moveTo(c.s.Core() + 2)
			c.say(ack, "")
			if err := c.result(connect).Err; err != nil {
				t.Fatal(err)
			}
			c.converse(d)
		}
	})
}

// answers returns the frames that the host sends after it has got one.
func (w *world) answers(frame []byte) (frames [][]byte) {
	w.stations = append(w.stations, func(p []byte) { frames = append(frames, p) })
	w.send(frame)
	w.settle()
	w.stations = w.stations[:len(w.stations)-1]
	return frames
}

// frame returns a packet of the peer. at is the offset of the checksum in body.
func (c *testPeer) frame(to netip.Addr, proto byte, body []byte, at int) []byte {
	if proto == 1 {
		binary.BigEndian.PutUint16(body[at:], ^sum(0, body))
	} else {
		putSum(body, len(body), at, proto, c.peerAddr.Addr(), to)
	}
	return c.frames.packet(c.peerAddr.Addr(), to, proto, body, 0, false, 0)
}

// datagram returns one from the peer to port 80, without an IP header.
func (c *testPeer) datagram(to netip.Addr, size int) []byte {
	b := binary.BigEndian.AppendUint16(nil, c.peerAddr.Port())
	b = binary.BigEndian.AppendUint16(append(b, 0, 80), uint16(8+size))
	b = append(b, make([]byte, 2+size)...)
	putSum(b, len(b), 6, 17, c.peerAddr.Addr(), to)
	return b
}

func (c *testPeer) datagramFrame(to netip.Addr) []byte {
	return c.frames.packet(c.peerAddr.Addr(), to, 17, c.datagram(to, 2), 0, false, 0)
}

func TestCoresAnswerOnce(t *testing.T) {
	forEachPeer(t, func(t *testing.T, c *testPeer, d *movingDevice) {
		host, peer := c.hostAddr.Addr(), c.peerAddr.Addr()
		icmp, echo, reply, unreachable := byte(1), byte(8), byte(0), byte(3)
		solicitation := ether(hal.Broadcast, c.mac, 0x0806, arpPacket(1, c.mac, netip.MustParseAddr("10.0.0.2"), hal.MAC{}, host4))
		if host.Is6() {
			icmp, echo, reply, unreachable = 58, 128, 129, 1
			body := slices.Concat([]byte{135, 0, 0, 0, 0, 0, 0, 0}, host.AsSlice(), []byte{1, 1}, c.mac[:])
			solicitation = ether(hal.MAC{0x33, 0x33, 0xff, 0, 0, 1}, c.mac, 0x86dd, icmp6(peer, netip.MustParseAddr("ff02::1:ff00:1"), body))
		}
		c.pass(time.Minute) // the host reports its groups
		isReset := func(h offload.Headers) bool { return h.TCPFlags&rst != 0 }
		segment := func(flags byte) []byte { return c.frames.packet(peer, host, 6, c.segment(flags, nil), 0, false, 0) }
		for q := range 2 * testCores {
			if q == testCores {
				c.listen()
			}
			d.moveTo(q)
			c.nextPort()
			once := func(what string, frame []byte, is func(offload.Headers) bool) {
				t.Helper()
				frames := c.answers(frame)
				if len(frames) != 1 {
					t.Errorf("%s at queue %d has the answers %x", what, q, frames)
				} else if h, _ := offload.Parse(frames[0]); !is(h) {
					t.Errorf("%s at queue %d has the answer %x", what, q, frames[0])
				}
			}
			once("a solicitation", solicitation, func(h offload.Headers) bool { return h.EtherType == 0x0806 || h.ICMPType == 136 })
			once("a ping", c.frame(host, icmp, []byte{echo, 0, 0, 0, 0, 1, 0, 1}, 2), func(h offload.Headers) bool { return h.Proto == icmp && h.ICMPType == reply })
			once("a datagram", c.datagramFrame(host), func(h offload.Headers) bool { return h.ICMPType == unreachable })
			once("an ACK", segment(ack), isReset)
			if q < testCores {
				once("a SYN", segment(syn), isReset)
			}
			if frames := c.answers(segment(rst)); len(frames) > 0 {
				t.Errorf("a reset has the answers %x", frames)
			}
		}
	})
}

// bound returns a socket of a core at port 80, which others may use too.
func (c *testPeer) bound(core int) api.Socket {
	n, at := api.UDP6, "[::]:80"
	if c.hostAddr.Addr().Is4() {
		n, at = api.UDP4, "0.0.0.0:80"
	}
	s := socketOn(c.t, c.h.all[core], n)
	c.do(api.Request{Kind: api.KindOption, Sock: s, Opt: api.ReuseAddr(true)})
	c.do(api.Request{Kind: api.KindBind, Sock: s, Addr: netip.MustParseAddrPort(at)})
	return s
}

// received reads the datagrams that wait at a socket, and returns their sizes.
func (c *testPeer) received(s api.Socket) (sizes []int) {
	for {
		f := submit(c.h, api.Request{Kind: api.KindRead, Sock: s, Bufs: [][]byte{make([]byte, 5000)}})
		if c.settle(); len(f.done) == 0 {
			c.h.Cancel(f.ticket, syscall.ECANCELED)
			return sizes
		}
		sizes = append(sizes, (<-f.done).N)
	}
}

func TestCoresDeliverDatagramsOnce(t *testing.T) {
	forEachPeer(t, func(t *testing.T, c *testPeer, d *movingDevice) {
		host, peer := c.hostAddr.Addr(), c.peerAddr.Addr()
		group, groupMAC := netip.MustParseAddr("239.1.2.3"), hal.MAC{1, 0, 0x5e, 1, 2, 3}
		targets := []netip.Addr{host, group, netip.MustParseAddr("10.0.0.255"), netip.MustParseAddr("255.255.255.255")}
		if host.Is6() {
			group, groupMAC = netip.MustParseAddr("ff05::1234"), hal.MAC{0x33, 0x33, 0, 0, 0x12, 0x34}
			targets = []netip.Addr{host, group}
		}
		for _, core := range []int{0, 2} {
			s := c.bound(core)
			c.do(api.Request{Kind: api.KindJoin, Sock: s, Addr: netip.AddrPortFrom(group, 0)})
			for q := range testCores {
				for _, to := range targets {
					// The link address does not show what a packet is: access points send those of a group to each member.
					for _, c.frames.to = range []hal.MAC{groupMAC, c.world.mac()} {
						d.moveTo(q)
						c.nextPort()
						c.send(c.datagramFrame(to))
						long := c.datagram(to, 2000)
						c.send(c.frames.packet(peer, to, 17, long[1000:], 1000, false, uint32(c.peerAddr.Port())))
						c.settle()
						d.moveTo(q + 1)
						c.send(c.frames.packet(peer, to, 17, long[:1000], 0, true, uint32(c.peerAddr.Port())))
						if got := c.received(s); !slices.Equal(slices.Sorted(slices.Values(got)), []int{2, 2000}) {
							t.Errorf("to %v at %v, queue %d: core %d gets %v", to, c.frames.to, q, core, got)
						}
					}
				}
			}
			c.do(api.Request{Kind: api.KindClose, Sock: s})
		}
	})
}

func TestCoresWithASocketEachPassNoDatagram(t *testing.T) {
	forEachPeer(t, func(t *testing.T, c *testPeer, d *movingDevice) {
		var sockets []api.Socket
		for k := range testCores {
			sockets = append(sockets, c.bound(k))
		}
		for q := range d.Info().Queues {
			d.moveTo(q)
			c.send(c.datagramFrame(c.hostAddr.Addr()))
			for k, s := range sockets {
				if got := c.received(s); (len(got) == 1) != (k == q) {
					t.Errorf("of a datagram at queue %d core %d gets %v", q, k, got)
				}
			}
		}
		if n := passedBy(c.h); n != 0 {
			t.Errorf("%d packets were passed", n)
		}
	})
}

func TestCoresLearnPathMTU(t *testing.T) {
	forEachPeer(t, func(t *testing.T, c *testPeer, d *movingDevice) {
		var last []byte
		c.stations = append(c.stations, func(p []byte) {
			if len(p) > 1000 {
				last = p[hal.EthernetHeaderLen:]
			}
		})
		for i := range testCores {
			c.nextPort()
			c.answer()
			d.moveTo(c.s.Core() + 1)
			c.acks = false
			if c.write(1400); i > 0 && c.h.all[0].cfg.TCP == TCPRingtail {
				if len(last) != 1300 {
					t.Errorf("a new connection on core %d sends a packet of %d bytes", c.s.Core(), len(last))
				}
				continue
			}
			if len(last) <= 1400 {
				t.Fatalf("the first packet has %d bytes", len(last))
			}
			c.acks = true
			if to := c.hostAddr.Addr(); to.Is4() {
				c.send(c.frame(to, 1, append([]byte{3, 4, 0, 0, 0, 0, 1300 >> 8, 1300 & 0xff}, last[:100]...), 2))
			} else {
				c.send(c.frame(to, 58, append([]byte{2, 0, 0, 0, 0, 0, 1300 >> 8, 1300 & 0xff}, last[:100]...), 2))
			}
			if c.delivers(1400); len(last) != 1300 {
				t.Errorf("core %d sends packets of %d bytes", c.s.Core(), len(last))
			}
		}
	})
}

// A flood for a core that is held up costs a bounded amount of memory, and is counted.
func TestCoresBoundTheirInbox(t *testing.T) {
	w := newWorldOn(t, 1, loopback.Config{NoGSO: true})
	c := w.newPeer(Config{Cores: 2}, "IPv4")
	w.settle()
	const maxInbox = 2048
	other := c.h.all[1]
	other.loop.Lock()
	for range maxInbox + 10 {
		c.send(c.datagramFrame(host4))
		c.h.Turn()
	}
	other.loop.Unlock()
	if n := c.h.Stats().Interfaces[0].Drops["rx-core-backlog"]; n != 10 {
		t.Errorf("%d packets were dropped: %v", n, c.h.Stats().Interfaces[0].Drops)
	}
}

// No later turn sends what a core without a queue has held back at its close.
func TestCoresWithoutAQueueResetAllConnections(t *testing.T) {
	c := newWorld(t, 1).newPeer(Config{Cores: 2}, "IPv4")
	const n = 256 + 20 // more frames than may wait for another core
	for range n {
		c.nextPort()
		connect := connectTo(c.h, socketOn(t, c.h.all[1], api.TCP), c.peerAddr.String())
		c.settle()
		c.say(syn|ack, "")
		c.result(connect)
	}
	resets := 0
	c.stations = []func([]byte){func(p []byte) {
		if h, _ := offload.Parse(p); h.TCPFlags&rst != 0 {
			resets++
		}
	}}
	for c.h.Close(); c.deliver(); {
	}
	if resets != n {
		t.Errorf("%d of %d connections were reset", resets, n)
	}
}

// coresWith returns on how many cores a stream can be bound to an address.
func (w *world) coresWith(a netip.Addr) (n int) {
	w.t.Helper()
	for _, c := range w.h.all {
		s := socketOn(w.t, c, api.TCP)
		if err := call(w.t, w.h, api.Request{Kind: api.KindBind, Sock: s, Addr: netip.AddrPortFrom(a, 0)}).Err; err == nil {
			n++
		} else if !errors.Is(err, syscall.EADDRNOTAVAIL) {
			w.t.Errorf("a bind to %v: %v", a, err)
		}
		closeSocket(w.t, w.h, s)
	}
	return n
}

// mustRoute checks from which address each core sends to another network. Invalid: from none.
func (w *world) mustRoute(to string, from netip.Addr) {
	w.t.Helper()
	for k, c := range w.h.all {
		if r := await(w.t, w.h, connectTo(w.h, socketOn(w.t, c, api.UDP), to)); r.Local.Addr().Unmap() != from {
			w.t.Errorf("core %d sends to %s from %v, want %v: %v", k, to, r.Local, from, r.Err)
		}
	}
}

func TestCoresShareALease(t *testing.T) {
	forEachQueueCount(t, func(t *testing.T, w *world, d *movingDevice) {
		d.moveTo(2)
		server := stacktest.NewDHCPServer(w.link(), 2*time.Minute)
		w.open(Config{Cores: testCores}, Interface{DHCP: true})
		w.until("a lease", time.Minute, w.isReady)
		w.pass(80 * time.Second)
		want := []dhcpv4.MessageType{dhcpv4.MessageTypeDiscover, dhcpv4.MessageTypeRequest, dhcpv4.MessageTypeRequest}
		if got := server.Kinds(); !slices.Equal(got, want) || w.coresWith(leased) != testCores {
			t.Errorf("the server has got %v, and %d cores have the address", got, w.coresWith(leased))
		}
		w.mustRoute("198.51.100.7:53", leased)
		server.Silent = true
		if w.pass(2 * time.Minute); w.coresWith(leased) != 0 || server.Answers(leased) {
			t.Errorf("%d cores have the address after the lease", w.coresWith(leased))
		}
		w.mustRoute("198.51.100.7:53", netip.Addr{})
	})
}

func TestCoresShareAdvertisedAddresses(t *testing.T) {
	forEachQueueCount(t, func(t *testing.T, w *world, d *movingDevice) {
		d.moveTo(2)
		router := stacktest.NewRouter(w.link(), prefixInfo(subnet6, 0xc0, 100, 100))
		probes := map[netip.Addr]int{}
		router.Used = func(a netip.Addr) bool { probes[a]++; return false }
		h := w.open(Config{Cores: testCores}, Interface{SLAAC: true})
		w.until("an address", time.Minute, w.isReady)
		a := advertisedOf(h).Addrs[0].Addr()
		if w.coresWith(a) != testCores {
			t.Errorf("%d cores have the address", w.coresWith(a))
		}
		w.mustRoute("[2001:db8::7]:53", a)
		if w.pass(time.Minute); router.Asked != 1 || probes[a] != 1 || len(probes) != 2 {
			t.Errorf("the host has sent %d solicitations and the probes %v", router.Asked, probes)
		}
		router.Off = true
		if w.pass(time.Minute); w.coresWith(a) != 0 {
			t.Errorf("%d cores have the address after its lifetime", w.coresWith(a))
		}
	})
}

func TestCoresDropADuplicateAddress(t *testing.T) {
	for _, at := range []string{"10.0.0.1/24", "fd00::1/64"} {
		for _, l := range layouts {
			t.Run(fmt.Sprint(at, l.name), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					near, far, err := loopback.Pair(loopback.Config{Queues: l.queues})
					if err != nil {
						t.Fatal(err)
					}
					ready(t, host(t, Config{}, "first", far, at))
					p := netip.MustParsePrefix(at)
					h, err := New(Config{Cores: testCores, Interfaces: []Interface{{Device: stacktest.External{Device: l.wrap(near)}, Addrs: []netip.Prefix{p}}}})
					if err != nil {
						t.Fatal(err)
					}
					defer h.Close()
					if err := h.Ready(t.Context()); !errors.Is(err, syscall.EADDRINUSE) {
						t.Errorf("ready: %v", err)
					}
					if n := (&world{t: t, h: h}).coresWith(p.Addr()); n != 0 {
						t.Errorf("%d cores have the address", n)
					}
				})
			})
		}
	}
}
