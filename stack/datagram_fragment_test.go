package stack

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/hal/offload"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// The fragments of each datagram have an ID of their own. Otherwise a receiver that misses a
// fragment would reassemble two datagrams. A datagram that is not fragmented has the bit
// "don't fragment".
func TestFragmentsBelongTogether(t *testing.T) {
	da, db, err := loopback.Pair(loopback.Config{NoGSO: true})
	if err != nil {
		t.Fatal(err)
	}
	defer db.Close()
	peer := netip.MustParseAddr("10.0.0.2")
	a, err := New(Config{Interfaces: []Interface{{
		Device: da, Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")},
		Neighbors: []Neighbor{{Addr: peer, MAC: hal.MAC{2, 9, 9, 9, 9, 9}}},
	}}})
	if err != nil {
		t.Fatal(err)
	}
	defer a.Close()
	const dontFragment, moreFragments = 0x4000, 0x2000
	for _, network := range []api.Network{api.UDP4, api.UDP, api.ICMP4} {
		s := socketOf(t, a, network)
		ids := map[uint16]bool{}
		for _, size := range []int{3000, 1472, 3000, 1473, 8, 65507} {
			echo := make([]byte, size)
			echo[0] = 8 // an ICMP echo request
			ok(t, a, api.Request{Kind: api.KindWrite, Sock: s, Addr: netip.AddrPortFrom(peer, 9), Bufs: [][]byte{echo}})
			var id, flags uint16
			for got := 0; ; {
				ip := recvFrame(t, db)[hal.EthernetHeaderLen:]
				now := binary.BigEndian.Uint16(ip[4:])
				if got > 0 && now != id {
					t.Errorf("%v, %d bytes: a fragment of ID %d after one of %d", network, size, now, id)
				}
				id, flags = now, binary.BigEndian.Uint16(ip[6:])
				if got++; flags&moreFragments == 0 {
					break
				}
			}
			whole := size <= 1472 || network == api.ICMP4 && size <= 1480 // ICMP's header is part of the write
			if df := flags&dontFragment != 0; df != whole {
				t.Errorf("%v, %d bytes: don't fragment: %v", network, size, df)
			}
			if !whole {
				ids[id] = true
			}
		}
		if len(ids) < 2 || ids[0] { // they are random, so two may be the same
			t.Errorf("%v: the IDs of four datagrams: %v", network, ids)
		}
	}
}

// An ICMP error about a reassembled packet quotes an IP header with a valid checksum.
func TestErrorQuotesReassembledHeader(t *testing.T) {
	for _, cores := range []int{1, 2} {
		for name, protocol := range map[string]byte{"closed port": 17, "unknown protocol": 253} {
			c := newWorld(t, 1).newPeer(Config{Cores: cores}, "IPv4")
			var quoted header.IPv4
			c.stations = append(c.stations, func(frame []byte) {
				if h, _ := offload.Parse(frame); h.ICMPType == uint8(header.ICMPv4DstUnreachable) {
					quoted = frame[h.L4+header.ICMPv4MinimumSize:]
				}
			})
			whole := udp4(c.peerAddr, c.hostAddr, make([]byte, 24))
			for offset, flags := range map[int]uint8{0: header.IPv4FlagMoreFragments, 16: 0} {
				fragment := header.IPv4(slices.Concat(whole[:20], whole[20+offset:][:16]))
				fragment[9] = protocol
				fragment.SetTotalLength(uint16(len(fragment)))
				fragment.SetFlagsFragmentOffset(flags, uint16(offset))
				fragment.SetChecksum(0)
				fragment.SetChecksum(^fragment.CalculateChecksum())
				c.send(ether(c.world.mac(), c.mac, 0x0800, fragment))
			}
			c.until("an error arrives", time.Second, func() bool { return quoted != nil })
			if !quoted.IsChecksumValid() || int(quoted.TotalLength()) != len(whole) {
				t.Errorf("%s, %d cores: the quoted header is %x", name, cores, quoted[:20])
			}
		}
	}
}
