package netconf_test

import (
	"errors"
	"net/netip"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/stack"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
)

// A subnet is a world whose host has 200 live neighbours, of which it knows none yet.
type subnet struct {
	*world
	neighbors *manyNeighbors
	live      []netip.Addr // the first is the router
	lastDead  netip.Addr
	udp       api.Socket
	received  map[netip.Addr]int // how many IP packets the host has sent to each address
}

func forEachSubnet(t *testing.T, f func(t *testing.T, s *subnet)) {
	for family, v6 := range map[string]bool{"IPv4": false, "IPv6": true} {
		t.Run(family, func(t *testing.T) {
			forEachTCP(t, func(t *testing.T, cfg stack.Config) { f(t, newSubnet(t, cfg, v6)) })
		})
	}
}

func forEachRouter(t *testing.T, f func(t *testing.T, s *subnet)) {
	for family, v6 := range map[string]bool{"IPv4": false, "IPv6": true} {
		t.Run(family, func(t *testing.T) { f(t, newSubnet(t, stack.Config{Forward: true}, v6)) })
	}
}

func newSubnet(t *testing.T, cfg stack.Config, v6 bool) *subnet {
	s := &subnet{world: newWorld(t, 1), received: map[netip.Addr]int{}}
	s.neighbors = s.addNeighbors(v6, 200)
	for a := range s.neighbors.macs {
		s.live = append(s.live, a)
	}
	slices.SortFunc(s.live, netip.Addr.Compare)
	s.lastDead = s.live[len(s.live)-1]
	s.stations = append(s.stations, func(frame []byte) {
		if h, err := offload.Parse(frame); err == nil {
			s.received[h.Dst]++
		}
	})
	cfg.NoAddressCheck = true
	cfg.Routes = []stack.Route{{To: netip.PrefixFrom(s.remote(), 24).Masked(), Via: s.live[0]}}
	s.open(cfg, stack.Interface{Addrs: []netip.Prefix{netip.PrefixFrom(stacktest.Host4, 16), netip.PrefixFrom(stacktest.Host6, 64)}})
	s.until("the host is ready", time.Minute, s.isReady)
	s.udp = socketOf(t, s.h, api.UDP)
	return s
}

// remote returns an address behind the router.
func (s *subnet) remote() netip.Addr {
	if s.neighbors.v6 {
		return netip.MustParseAddr("2001:db8::7")
	}
	return netip.MustParseAddr("198.51.100.7")
}

// dead returns a further address of the subnet that no host has.
func (s *subnet) dead() netip.Addr {
	s.lastDead = s.lastDead.Next()
	return s.lastDead
}

func (s *subnet) dial(to netip.Addr) <-chan api.Result {
	defer s.deliver() // a dial would wait if the device were full
	return submit(s.h, api.Request{Kind: api.KindConnect, Sock: socketOf(s.t, s.h, api.TCP), Addr: netip.AddrPortFrom(to, 7)})
}

// write sends a datagram, which must neither fail nor block.
func (s *subnet) write(to netip.Addr) {
	s.t.Helper()
	done := submit(s.h, api.Request{Kind: api.KindWrite, Sock: s.udp, Addr: netip.AddrPortFrom(to, 7), Bufs: [][]byte{{1}}})
	if len(done) == 0 {
		s.t.Fatalf("a write to %v blocks", to)
	}
	s.check((<-done).Err)
}

// provoke sends the host a packet that it replies to. The sender already has the host's MAC address.
func (s *subnet) provoke(from netip.Addr) {
	mac := s.neighbors.macs[s.live[0]]
	if from.Is6() {
		echo := stacktest.ICMP6(from, stacktest.Host6, []byte{128, 0, 0, 0, 0, 1, 0, 1})
		s.send(stacktest.Ether(s.mac(), mac, 0x86dd, echo))
	} else {
		toClosedPort := stacktest.UDP4(netip.AddrPortFrom(from, 7), netip.AddrPortFrom(stacktest.Host4, 9), nil)
		s.send(stacktest.Ether(s.mac(), mac, 0x0800, toClosedPort))
	}
}

// sendDatagram sends a datagram to port 7. The sender already has the host's MAC address.
func (s *subnet) sendDatagram(from, to netip.Addr) {
	mac := s.neighbors.macs[s.live[0]]
	src, dst := netip.AddrPortFrom(from, 7), netip.AddrPortFrom(to, 7)
	if from.Is6() {
		s.send(stacktest.Ether(s.mac(), mac, 0x86dd, stacktest.UDP6(src, dst, []byte{1})))
	} else {
		s.send(stacktest.Ether(s.mac(), mac, 0x0800, stacktest.UDP4(src, dst, []byte{1})))
	}
	s.settle()
}

// forward makes the host forward a datagram to an address of the subnet.
func (s *subnet) forward(to netip.Addr) { s.sendDatagram(s.remote(), to) }

// mustReach checks that a packet of the host reaches an address, without any time passing.
func (s *subnet) mustReach(what string, to netip.Addr, send func(netip.Addr)) {
	s.t.Helper()
	before := s.received[to]
	send(to)
	s.settle()
	if s.received[to] == before {
		s.t.Errorf("%s has not reached %v", what, to)
	}
}

func (s *subnet) dialAndForget(to netip.Addr) { s.dial(to) }

func TestFirstDatagramsReachManyNeighbors(t *testing.T) {
	forEachSubnet(t, func(t *testing.T, s *subnet) {
		for _, a := range s.live {
			s.write(a)
		}
		s.settle()
		if n := len(s.neighbors.datagrams); n != len(s.live) {
			t.Errorf("%d of %d neighbours have got their datagram", n, len(s.live))
		}
	})
}

// Linux takes 3 s too.
func TestScanOfASmallSubnetTakesOneTimeout(t *testing.T) {
	forEachSubnet(t, func(t *testing.T, s *subnet) {
		var dials []<-chan api.Result
		for range 254 {
			dials = append(dials, s.dial(s.dead()))
		}
		s.pass(3*time.Second + time.Millisecond)
		for i, done := range dials {
			if len(done) == 0 {
				t.Fatalf("dial %d still lasts", i)
			}
			if err := (<-done).Err; !errors.Is(err, syscall.EHOSTUNREACH) {
				t.Fatalf("dial %d: %v", i, err)
			}
		}
	})
}

func TestDeadDialsDelayOnlyDialsToUnknownNeighbors(t *testing.T) {
	forEachSubnet(t, func(t *testing.T, s *subnet) {
		known, client, peer, asks, waits := s.live[1], s.live[2], s.live[3], s.live[4], s.live[5]
		s.mustReach("the first datagram", known, s.write)
		for range 600 {
			s.dial(s.dead())
		}
		s.dial(asks)
		s.dial(waits)
		s.settle()
		if s.neighbors.requests != 1+256 {
			t.Errorf("the host has asked for %d addresses", s.neighbors.requests)
		}
		s.neighbors.silent = true
		s.mustReach("a SYN", known, s.dialAndForget)
		s.neighbors.silent = false
		s.mustReach("a SYN through the router", s.remote(), s.dialAndForget)
		s.mustReach("a reply", client, s.provoke)
		s.mustReach("a datagram", peer, s.write)
		s.neighbors.request(asks)
		s.settle()
		if !s.neighbors.segments[asks] || s.neighbors.segments[waits] {
			t.Errorf("only %v has sent its MAC address, but the SYNs have reached %v", asks, s.neighbors.segments)
		}
		s.until("the last dial has its turn", 7*time.Second, func() bool { return s.neighbors.segments[waits] })
	})
}

func TestForgedSourcesDelayOnlyReplies(t *testing.T) {
	forEachSubnet(t, func(t *testing.T, s *subnet) {
		for range 200 {
			s.provoke(s.dead())
			s.settle()
		}
		stats := s.h.Stats()
		if dropped := stats.Interfaces[0].Drops["rx-unresolved-next-hops"]; stats.Unresolved != 50 || dropped != 150 {
			t.Errorf("%d next hops are unresolved, and %d packets were dropped", stats.Unresolved, dropped)
		}
		s.mustReach("a SYN", s.live[1], s.dialAndForget)
		s.mustReach("a datagram", s.live[2], s.write)
	})
}

func TestDatagramsForDeadAddressesAreBounded(t *testing.T) {
	const bound = 16384
	for _, v6 := range []bool{false, true} {
		s := newSubnet(t, stack.Config{}, v6)
		for range bound + 10 {
			s.write(s.dead())
			s.deliver()
		}
		if stats := s.h.Stats(); stats.Unresolved != bound || stats.IP.OutErrors != 10 {
			t.Errorf("%d next hops are unresolved, and %d packets were dropped", stats.Unresolved, stats.IP.OutErrors)
		}
		s.mustReach("a SYN", s.live[1], s.dialAndForget)
		s.mustReach("a datagram through the router", s.remote(), s.write)
		s.pass(13 * time.Second)
		if stats := s.h.Stats(); stats.Unresolved != 0 || stats.IP.OutErrors != bound+10 {
			t.Errorf("in the end, %d next hops are unresolved, and %d packets were dropped", stats.Unresolved, stats.IP.OutErrors)
		}
		s.mustReach("a datagram", s.live[2], s.write)
	}
}

// A program replies in a later turn than the one that has received the request.
func TestForgedSourcesAtAUDPServerDelayOnlyReplies(t *testing.T) {
	forEachSubnet(t, func(t *testing.T, s *subnet) {
		host := stacktest.Host4
		if s.neighbors.v6 {
			host = stacktest.Host6
		}
		s.udp = listen(t, s.h, api.UDP, "[::]:7")
		formerClient := s.live[2]
		s.sendDatagram(formerClient, host)
		read := api.Request{Kind: api.KindRead, Sock: s.udp, Bufs: [][]byte{{0}}}
		ok(t, s.h, read)
		s.pass(6 * time.Second)

		request := submit(s.h, read)
		for range 200 {
			forged := s.dead()
			s.sendDatagram(forged, host)
			if len(request) > 0 {
				s.write(forged)
				request = submit(s.h, read)
			}
		}
		if n := s.h.Stats().Unresolved; n != 50 {
			t.Errorf("%d next hops are unresolved", n)
		}
		s.mustReach("a datagram", s.live[1], s.write)
		s.mustReach("a datagram that is no reply", formerClient, s.write)
	})
}

func TestWaitingNextHopTakesTheSlotOfALaterPacket(t *testing.T) {
	forEachSubnet(t, func(t *testing.T, s *subnet) {
		router, client, peer := s.live[0], s.live[1], s.live[2]
		for range 600 {
			s.dial(s.dead())
		}
		for _, a := range []netip.Addr{router, client, peer} {
			s.dial(a)
		}
		s.settle()
		s.mustReach("a datagram through the router", s.remote(), s.write)
		s.mustReach("a reply", client, s.provoke)
		s.mustReach("a datagram", peer, s.write)
		if n := len(s.neighbors.segments); n != 3 {
			t.Errorf("%d of the 3 waiting SYNs were sent", n)
		}
	})
}

func TestForwardedScanDelaysNoLiveNeighbor(t *testing.T) {
	forEachRouter(t, func(t *testing.T, s *subnet) {
		for range 600 {
			s.forward(s.dead())
		}
		if stats := s.h.Stats(); stats.Unresolved != 64 || stats.IP.OutErrors != 600-64 {
			t.Errorf("%d next hops are unresolved, and %d packets were dropped", stats.Unresolved, stats.IP.OutErrors)
		}
		if entries, _ := managerOf(s.h).Stack().Neighbors(eth0, gv.Protocol(s.remote())); len(entries) != 64 {
			t.Errorf("gVisor's table has %d entries", len(entries))
		}
		s.mustReach("a datagram", s.live[1], s.write)
		s.mustReach("a forwarded datagram", s.live[2], s.forward)
	})
}

func TestForwardedScanDropsNoPacketOfTheHost(t *testing.T) {
	forEachRouter(t, func(t *testing.T, s *subnet) {
		slow := s.live[1]
		s.neighbors.silent = true
		s.forward(slow)
		s.write(slow)
		for range 100 {
			s.forward(s.dead())
		}
		s.neighbors.silent = false
		s.until("both datagrams arrive", 2*time.Second, func() bool { return s.received[slow] == 2 })
	})
}
