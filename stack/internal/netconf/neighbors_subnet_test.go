package netconf_test

import (
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/stack"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// A subnet is a world whose host has 1,001 live neighbors, of which it knows none yet. It listens on
// TCP port 7.
type subnet struct {
	*world
	neighbors *manyNeighbors
	live      []netip.Addr // the first is the router
	lastDead  netip.Addr
	lastPort  uint16 // of connect
	udp       api.Socket
	received  map[netip.Addr]int // how many segments and datagrams the host has sent to each address
}

func forEachSubnet(t *testing.T, f func(t *testing.T, s *subnet)) {
	for family, v6 := range map[string]bool{"IPv4": false, "IPv6": true} {
		t.Run(family, func(t *testing.T) {
			forEachTCP(t, func(t *testing.T, cfg stack.Config) { f(t, newSubnet(t, cfg, v6)) })
		})
	}
}

// A traffic is a way to make the host send a packet to a neighbor.
type traffic struct {
	name string
	room int // for unresolved next hops
	send func(*subnet, netip.Addr)
}

var (
	dials     = traffic{"dials", 4096, (*subnet).dialAndCancel}
	datagrams = traffic{"datagrams", 4096, (*subnet).write}
	replies   = traffic{"replies", 1024, (*subnet).connect}
	forwarded = traffic{"forwarded", 1024, (*subnet).forward}

	allTraffic = []traffic{dials, datagrams, replies, forwarded}
)

// forEachTraffic calls f with a host that forwards packets.
func forEachTraffic(t *testing.T, f func(*testing.T, *subnet, traffic)) {
	for family, v6 := range map[string]bool{"IPv4": false, "IPv6": true} {
		for _, kind := range allTraffic {
			t.Run(family+"/"+kind.name, func(t *testing.T) { f(t, newSubnet(t, stack.Config{Forward: true}, v6), kind) })
		}
	}
}

func newSubnet(t *testing.T, cfg stack.Config, v6 bool) *subnet {
	s := &subnet{world: newWorld(t, 1), received: map[netip.Addr]int{}}
	s.neighbors = s.addNeighbors(v6, 1001)
	for a := range s.neighbors.macs {
		s.live = append(s.live, a)
	}
	slices.SortFunc(s.live, netip.Addr.Compare)
	s.lastDead = s.live[len(s.live)-1]
	s.stations = append(s.stations, func(frame []byte) {
		if h, err := offload.Parse(frame); err == nil && h.DstPort != 0 {
			s.received[h.Dst]++
		}
	})
	cfg.NoAddressCheck = true
	cfg.Routes = []stack.Route{{To: netip.PrefixFrom(s.remote(), 24).Masked(), Via: s.live[0]}}
	s.open(cfg, stack.Interface{Addrs: []netip.Prefix{netip.PrefixFrom(stacktest.Host4, 16), netip.PrefixFrom(stacktest.Host6, 64)}})
	s.until("the host is ready", time.Minute, s.isReady)
	s.udp = socketOf(t, s.h, api.UDP)
	listen(t, s.h, api.TCP, "[::]:7")
	return s
}

func (s *subnet) host() netip.Addr {
	if s.neighbors.v6 {
		return stacktest.Host6
	}
	return stacktest.Host4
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

// scan sends a packet to each of n dead addresses.
func (s *subnet) scan(kind traffic, n int) {
	for range n {
		kind.send(s, s.dead())
	}
	s.settle()
}

func (s *subnet) dial(to netip.Addr) (api.Socket, <-chan api.Result) {
	defer s.settle() // a dial would wait if the device were full
	socket := socketOf(s.t, s.h, api.TCP)
	return socket, submit(s.h, api.Request{Kind: api.KindConnect, Sock: socket, Addr: netip.AddrPortFrom(to, 7)})
}

// dialAndCancel sends a single SYN.
func (s *subnet) dialAndCancel(to netip.Addr) {
	socket, _ := s.dial(to)
	submit(s.h, api.Request{Kind: api.KindClose, Sock: socket})
}

// write sends a datagram, which must neither fail nor block.
func (s *subnet) write(to netip.Addr) {
	done := submit(s.h, api.Request{Kind: api.KindWrite, Sock: s.udp, Addr: netip.AddrPortFrom(to, 7), Bufs: [][]byte{{1}}})
	if len(done) == 0 {
		s.t.Fatalf("a write to %v blocks", to)
	}
	s.check((<-done).Err)
	s.settle()
}

// connect sends the host a SYN. The sender already has the host's MAC address.
func (s *subnet) connect(from netip.Addr) {
	s.lastPort++
	host, proto := gv.Address(s.host()), header.TCPProtocolNumber
	syn := make(header.TCP, header.TCPMinimumSize)
	syn.Encode(&header.TCPFields{SrcPort: 1024 + s.lastPort%60000, DstPort: 7, DataOffset: header.TCPMinimumSize, Flags: header.TCPFlagSyn})
	syn.SetChecksum(^syn.CalculateChecksum(header.PseudoHeaderChecksum(proto, gv.Address(from), host, header.TCPMinimumSize)))
	if from.Is6() {
		ip := make(header.IPv6, header.IPv6MinimumSize)
		ip.Encode(&header.IPv6Fields{PayloadLength: header.TCPMinimumSize, TransportProtocol: proto, HopLimit: 64, SrcAddr: gv.Address(from), DstAddr: host})
		s.sendPacket(append(ip, syn...))
		return
	}
	ip := make(header.IPv4, header.IPv4MinimumSize)
	ip.Encode(&header.IPv4Fields{TotalLength: uint16(len(ip) + len(syn)), Protocol: uint8(proto), TTL: 64, SrcAddr: gv.Address(from), DstAddr: host})
	ip.SetChecksum(^ip.CalculateChecksum())
	s.sendPacket(append(ip, syn...))
}

// sendDatagram sends a datagram to port 7. The sender already has the host's MAC address.
func (s *subnet) sendDatagram(from, to netip.Addr) {
	udp := stacktest.UDP4
	if from.Is6() {
		udp = stacktest.UDP6
	}
	s.sendPacket(udp(netip.AddrPortFrom(from, 7), netip.AddrPortFrom(to, 7), []byte{1}))
}

func (s *subnet) sendPacket(ip []byte) {
	s.send(stacktest.Ether(s.mac(), s.neighbors.macs[s.live[0]], uint16(gv.Protocol(s.host())), ip))
	s.settle()
}

// forward makes the host forward a datagram to an address of the subnet.
func (s *subnet) forward(to netip.Addr) { s.sendDatagram(s.remote(), to) }

// mustReach checks that a packet of the host reaches an address, without any time passing.
func (s *subnet) mustReach(kind traffic, to netip.Addr) {
	s.t.Helper()
	before := s.received[to]
	kind.send(s, to)
	if s.received[to] == before {
		s.t.Errorf("%s: the packet has not reached %v", kind.name, to)
	}
}

// drops returns how many packets the host has counted as dropped for their next hop.
func (s *subnet) drops() int {
	stats := s.h.Stats()
	return int(stats.IP.OutErrors + stats.Interfaces[0].Drops["rx-unresolved-next-hops"])
}
