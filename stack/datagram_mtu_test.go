package stack

import (
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"unique"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/internal/contract/optiontable"
	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// packetTo returns the write of a datagram that is size bytes long with its IP and UDP headers.
func (s *sender) packetTo(peer netip.Addr, size int) api.Request {
	headers := header.IPv6MinimumSize + header.UDPMinimumSize
	if peer.Is4() {
		headers = header.IPv4MinimumSize + header.UDPMinimumSize
	}
	return api.Request{Kind: api.KindWrite, Sock: s.sock, Addr: netip.AddrPortFrom(peer, 7), Bufs: [][]byte{make([]byte, size-headers)}}
}

// framesOf executes writes, and returns their frames. A write that fails has none.
func (s *sender) framesOf(writes ...api.Request) [][]byte {
	s.sent = nil
	for _, r := range writes {
		call(s.t, s.h, r)
	}
	s.h.own.do(s.h.own.flush)
	s.waiting()
	return s.sent
}

// reportMTU lets a router report the MTU of the socket's path to a peer (RFC 1191, RFC 8201).
func (s *sender) reportMTU(peer netip.Addr, mtu uint16) {
	s.framesOf() // collects the earlier frames
	quoted := s.framesOf(s.packetTo(peer, 100))[0][hal.EthernetHeaderLen:]
	icmp := slices.Concat([]byte{2, 0, 0, 0, 0, 0, byte(mtu >> 8), byte(mtu)}, quoted)
	if peer.Is6() {
		s.send(ether(s.mac(), routerMAC, 0x86dd, stacktest.ICMP6(peer, host6, icmp)))
	} else {
		icmp[0], icmp[1] = 3, 4
		binary.BigEndian.PutUint16(icmp[2:], ^sum(0, icmp))
		p := udp4(netip.AddrPortFrom(peer, 0), netip.AddrPortFrom(host4, 0), quoted)
		copy(p[9:], []byte{1, 0, 0})
		binary.BigEndian.PutUint16(p[10:], ^sum(0, p[:20]))
		copy(p[20:], icmp)
		s.send(ether(s.mac(), routerMAC, 0x0800, p))
	}
	s.settle()
}

func (s *sender) set(o api.Option) {
	ok(s.t, s.h, api.Request{Kind: api.KindOption, Sock: s.sock, Opt: o})
}

// A datagram to a recent destination skips the route lookup, but not the path MTU.
func TestRepeatedDatagramsObeyThePathMTU(t *testing.T) {
	s := newSender(t, loopback.Config{NoGSO: true}, true)
	s.reportMTU(movable4, 1024)
	short, long := s.packetTo(movable4, 100), s.packetTo(movable4, 1400)
	if n := len(s.framesOf(short, long, s.packetTo(movable4.Next(), 1400), long)); n != 6 {
		t.Errorf("the datagrams were sent in %d frames, want 1, 2, 1 and 2", n)
	}
}

// Routers must be able to fragment datagrams if the path is narrower than the smallest path MTU that counts.
func TestDatagramsOnATinyPathMayBeFragmented(t *testing.T) {
	s := newSender(t, loopback.Config{NoGSO: true}, true)
	s.reportMTU(movable4, 300)
	if ip := header.IPv4(s.framesOf(s.packetTo(movable4, 500))[0][hal.EthernetHeaderLen:]); ip.Flags() != 0 {
		t.Errorf("the flags are %#x", ip.Flags())
	}
}

// The fast path, with GSO, sends the frames that gVisor sends in each mode, apart from their random IDs.
func TestModesAreTheSameOnBothPaths(t *testing.T) {
	for _, peer := range []netip.Addr{movable4, movable6} {
		fast, slow := newSender(t, loopback.Config{}, true), newSender(t, loopback.Config{}, true)
		leaveFastPath(slow.sock)
		frames := func(s *sender, mode, size int) (list []string) {
			s.set(optiontable.IPOption{IPv6: peer.Is6(), Name: optiontable.MTUDiscovery, Value: mode})
			r := s.packetTo(peer, size)
			m := api.Message{Addr: r.Addr, Buffers: r.Bufs}
			ids := map[uint16]bool{}
			for _, f := range s.framesOf(r, api.Request{Kind: api.KindWrite, Sock: s.sock, Batch: []api.Message{m, m, m}}) {
				if ip := header.IPv4(f[hal.EthernetHeaderLen:]); peer.Is4() {
					if !ip.IsChecksumValid() {
						t.Errorf("mode %d, %d bytes: a header checksum is wrong", mode, size)
					}
					if ip.Flags()&header.IPv4FlagDontFragment == 0 {
						ids[ip.ID()] = true
					}
					ip.SetID(0)
					ip.SetChecksum(0)
				} else if header.IPv6(ip).NextHeader() == header.IPv6FragmentHeader {
					clear(ip[header.IPv6MinimumSize+4:][:4])
				}
				list = append(list, fmt.Sprintf("%x", f[:min(len(f), hal.EthernetHeaderLen+56)]))
			}
			return append(list, fmt.Sprint(len(ids), " IDs"))
		}
		for _, s := range []*sender{fast, slow} {
			s.reportMTU(peer, 1400)
			s.set(api.TTL(9))
			s.set(api.DSCP(46))
		}
		for mode := range optiontable.MTUOmit + 1 {
			for _, size := range []int{1400, 1401, 1500, 1501} {
				if got, want := frames(fast, mode, size), frames(slow, mode, size); !slices.Equal(got, want) {
					t.Errorf("%v, mode %d, %d bytes: the frames are\n%v, and by gVisor\n%v", peer, mode, size, got, want)
				}
			}
		}
	}
}

// A kernelDevice shares the address of a kernel that has one answer about every peer.
type kernelDevice struct {
	hal.Device
	path sharedaddr.Path
}

func (d *kernelDevice) SharedAddr() sharedaddr.Device                   { return d }
func (d *kernelDevice) Routes() sharedaddr.Routes                       { return d }
func (d *kernelDevice) Join(j sharedaddr.Joiner) error                  { return j.JoinKernel(d) }
func (d *kernelDevice) KernelInterface() int                            { return 2 }
func (d *kernelDevice) SetPorts([]netip.AddrPort) error                 { return nil }
func (d *kernelDevice) Known(sharedaddr.Client) (sharedaddr.Path, bool) { return d.path, true }
func (d *kernelDevice) Find(sharedaddr.Client) (sharedaddr.Path, error) { return d.path, nil }

func (d *kernelDevice) Use(sharedaddr.Client) (_ unique.Handle[sharedaddr.Path], isStale, ok bool) {
	return unique.Make(d.path), d.path.Stale, true
}

func (d *kernelDevice) Follow(changed func(*sharedaddr.Network)) (stop func()) {
	changed(&sharedaddr.Network{
		Addrs:     []netip.Prefix{netip.PrefixFrom(host4, 24)},
		Neighbors: []sharedaddr.Neighbor{{Addr: movable4, MAC: routerMAC}},
	})
	return func() {}
}

// The kernel's route may have its MTU from an ICMP message, so probes ignore that too.
func TestRepeatedDatagramsFollowTheKernelsRoute(t *testing.T) {
	s := &sender{world: newWorldOn(t, 1, loopback.Config{NoGSO: true})}
	kernel := &kernelDevice{Device: s.dev, path: sharedaddr.Path{Way: sharedaddr.ByHost, Src: host4}}
	h := s.open(Config{}, Interface{Device: kernel})
	s.settle()
	s.sock = listen(t, h, api.UDP4, "0.0.0.0:99")
	h.own.routeCache.JoinsAll = true // as outside of simulations
	long := s.packetTo(movable4, 1400)
	before := len(s.framesOf(long, long))
	kernel.path.MTU = 1000
	after := len(s.framesOf(long, long))
	s.set(optiontable.IPOption{Name: optiontable.MTUDiscovery, Value: optiontable.MTUProbe})
	probes := len(s.framesOf(long, long))
	leaveFastPath(s.sock)
	if slow := len(s.framesOf(long, long)); before != 2 || after != 4 || probes != 2 || slow != 2 {
		t.Errorf("two datagrams were sent in %d, %d, %d and %d frames, want 2, 4, 2 and 2", before, after, probes, slow)
	}
}
