package stack

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
	"gvisor.dev/gvisor/pkg/log"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// sendIPv4 sends packets from the peer, and lets the host process each.
func (c *testPeer) sendIPv4(packets ...[]byte) {
	for _, p := range packets {
		c.send(ether(c.world.mac(), c.mac, 0x0800, p))
		c.settle()
	}
}

// A reassembled IPv4 packet has at most 65,535 bytes, including the options of its first fragment.
func TestOversizedPacketsAreDropped(t *testing.T) {
	recordRoute := []byte{7, 7, 4, 0, 0, 0, 0, 0}
	payloads := map[uint8]func(size int) []byte{
		1: stacktest.EchoRequest4,
		17: func(size int) []byte {
			return append([]byte{0, 9, 0, 9, byte(size >> 8), byte(size), 0, 0}, make([]byte, size-8)...)
		},
		253: func(size int) []byte { return make([]byte, size) },
	}
	for protocol, payload := range payloads {
		for _, test := range []struct {
			size    int
			options []byte
			isValid bool
		}{{65515, nil, true}, {65516, nil, false}, {65507, recordRoute, true}, {65508, recordRoute, false}} {
			for _, reversed := range []bool{false, true} {
				name := fmt.Sprintf("protocol %d, %+v, reversed %v", protocol, test, reversed)
				c := newWorld(t, 1).newPeer(Config{}, "IPv4")
				isAnswered := false
				c.stations = append(c.stations, func(frame []byte) {
					h, _ := offload.Parse(frame)
					isAnswered = isAnswered || h.Proto == uint8(header.ICMPv4ProtocolNumber)
				})
				fragments := stacktest.IPv4{
					From: c.peerAddr.Addr(), To: c.hostAddr.Addr(), Protocol: protocol, Options: test.options, Payload: payload(test.size),
				}.Fragments(1400)
				if reversed {
					slices.Reverse(fragments)
				}
				c.sendIPv4(fragments...)
				drops := c.drops("rx-malformed") + c.h.Stats().IP.Malformed
				if isAnswered != test.isValid || (drops == 0) != test.isValid {
					t.Errorf("%s: answered %v, %d drops", name, isAnswered, drops)
				}
			}
		}
	}
}

// padding returns an IPv6 header of size bytes whose options are all padding.
func padding(next uint8, size int) []byte {
	return append([]byte{next, byte(size/8 - 1)}, make([]byte, size-2)...)
}

const destinationOptions = 60

// The bytes that follow an IPv6 packet in its frame reach no socket, also behind extension headers.
func TestTrailerIsCutOff(t *testing.T) {
	onBothTCPs(t, Config{}, "IPv6", func(t *testing.T, c *testPeer) {
		send := func(next uint8, body []byte, offset int, more bool) {
			frame := c.frames.packet(c.peerAddr.Addr(), c.hostAddr.Addr(), next, body, offset, more, 1)
			c.send(append(frame, "trailer"...))
			c.settle()
		}
		send(destinationOptions, append(padding(6, 8), c.segment(ack, []byte("whole"))...), 0, false)
		c.mustRead("whole")

		segment := c.segment(ack, []byte("in two fragments"))
		send(6, segment[:24], 0, true)
		send(6, segment[24:], 24, false)
		c.mustRead("in two fragments")
	})
}

// sendQuery sends an IGMPv3 or MLDv2 query for a group, in fragments of size bytes. The query has 64
// sources that no other value of n has, and allows the longest delay.
func (c *testPeer) sendQuery(group netip.Addr, n, size int) {
	const sources = 64
	from, protocol := c.peerAddr.Addr(), uint8(header.IGMPProtocolNumber)
	query := slices.Concat([]byte{0x11, 0xff, 0, 0}, group.AsSlice(), []byte{2, 125, 0, sources})
	if group.Is6() {
		from, protocol = netip.MustParseAddr("fe80::2"), uint8(header.ICMPv6ProtocolNumber)
		query = slices.Concat([]byte{130, 0, 0, 0, 0xff, 0xff, 0, 0}, group.AsSlice(), []byte{2, 125, 0, sources})
	}
	for k := range sources {
		query = append(query, make([]byte, group.BitLen()/8-4)...)
		query = binary.BigEndian.AppendUint32(query, uint32(n*sources+k))
	}
	if group.Is4() {
		binary.BigEndian.PutUint16(query[2:], ^sum(0, query))
		routerAlert := []byte{0x94, 4, 0, 0}
		c.sendIPv4(stacktest.IPv4{From: from, To: group, Protocol: protocol, TTL: 1, Options: routerAlert, Payload: query}.Fragments(size)...)
		return
	}
	putSum(query, len(query), 2, protocol, from, group)
	for offset := 0; offset < len(query); offset += size {
		end := min(offset+size, len(query))
		frame := c.frames.packet(from, group, protocol, query[offset:end], offset, end < len(query), 1)
		ip := header.IPv6(frame[14:])
		routerAlert := []byte{ip.NextHeader(), 0, 5, 2, 0, 0, 1, 0}
		ip.SetNextHeader(uint8(header.IPv6HopByHopOptionsExtHdrIdentifier))
		ip.SetPayloadLength(ip.PayloadLength() + uint16(len(routerAlert)))
		ip.SetHopLimit(1)
		c.send(slices.Insert(frame, 14+header.IPv6MinimumSize, routerAlert...))
		c.settle()
	}
}

// A host answers a query with sources, but does not record them. It drops a query in fragments.
func TestGroupQueriesTakeNoMemory(t *testing.T) {
	for family, group := range map[string]netip.Addr{"IPv4": netip.MustParseAddr("239.1.2.3"), "IPv6": netip.MustParseAddr("ff05::9")} {
		for _, size := range []int{1400, 128} {
			c := newWorld(t, 1).newPeer(Config{}, family)
			s := c.do(api.Request{Kind: api.KindSocket, Network: api.UDP}).NewSock
			c.do(api.Request{Kind: api.KindJoin, Sock: s, Addr: netip.AddrPortFrom(group, 0)})
			c.pass(time.Minute) // the reports of the new member
			reports := 0
			c.stations = append(c.stations, func(frame []byte) {
				if bytes.Contains(frame, group.AsSlice()) {
					reports++
				}
			})
			before := liveHeap()
			for n := range 2000 {
				c.sendQuery(group, n, size)
			}
			if grown := liveHeap() - before; grown > 1<<20 {
				t.Errorf("%s, fragments of %d bytes: 128,000 sources have taken %d bytes", family, size, grown)
			}
			c.pass(3 * time.Hour)
			isWhole := size == 1400
			if drops := c.drops("rx-malformed"); (reports > 0) != isWhole || (drops == 0) != isWhole {
				t.Errorf("%s, fragments of %d bytes: %d reports, %d drops", family, size, reports, drops)
			}
		}
	}
}

// An old fragment does not complete a new datagram with the same ID, once more than 64 other fragments
// have come from its source.
func TestStaleFragmentIsForgotten(t *testing.T) {
	for _, test := range []struct {
		name        string
		cores       int
		pause       time.Duration // between an even older fragment and the old one
		others      int
		othersFrom  string
		want        string
		wantDropped uint64
	}{
		{"64 other fragments", 1, 0, 64, "10.0.0.2", "new.....old.....", 0},
		{"65 other fragments", 1, 0, 65, "10.0.0.2", "new.....new.....", 1},
		{"65 fragments of another source", 1, 0, 65, "10.0.0.3", "new.....old.....", 0},
		{"2,048 other fragments on two cores", 2, 0, 2048, "10.0.0.2", "new.....old.....", 0},
		{"2,049 other fragments on two cores", 2, 0, 2049, "10.0.0.2", "new.....new.....", 1},
		{"an ID that has timed out before", 1, 59 * time.Second, 65, "10.0.0.2", "new.....new.....", 2},
	} {
		c := newWorld(t, 1).newPeer(Config{Cores: test.cores}, "IPv4")
		s := c.do(api.Request{Kind: api.KindSocket, Network: api.UDP}).NewSock
		c.do(api.Request{Kind: api.KindBind, Sock: s, Addr: c.hostAddr})
		fragments := func(from netip.Addr, id uint16, text string) [][]byte {
			withoutChecksum := append([]byte{0, 9, 0, 80, 0, 24, 0, 0}, text+text...)
			return stacktest.IPv4{From: from, To: c.hostAddr.Addr(), Protocol: 17, ID: id, Payload: withoutChecksum}.Fragments(16)
		}
		old := fragments(c.peerAddr.Addr(), 7, "old.....")[1]
		if test.pause > 0 {
			c.sendIPv4(old)
			c.pass(test.pause)
		}
		c.sendIPv4(old)
		c.pass(2 * time.Second)
		for n := range test.others {
			c.sendIPv4(fragments(netip.MustParseAddr(test.othersFrom), uint16(100+n), "other...")[0])
		}
		c.sendIPv4(fragments(c.peerAddr.Addr(), 7, "new.....")...)
		got := make([]byte, 16)
		c.do(api.Request{Kind: api.KindRead, Sock: s, Bufs: [][]byte{got}})
		if dropped := c.drops("rx-incomplete-fragments"); string(got) != test.want || dropped != test.wantDropped {
			t.Errorf("%s: read %q after %d drops, want %q after %d", test.name, got, dropped, test.want, test.wantDropped)
		}
	}
}

// firstLogger is gVisor's global logger before a host replaces it. The logger for packets with
// loopback addresses keeps writing to it.
var firstLogger = log.Log()

// A loggedLines counts the lines of a logger.
type loggedLines struct{ atomic.Int32 }

func (l *loggedLines) Emit(int, log.Level, time.Time, string, ...any) { l.Add(1) }

// A packet from a device with a loopback address reaches no socket, and gVisor does not report it.
func TestMartiansAreDroppedQuietly(t *testing.T) {
	var lines loggedLines
	standardError := firstLogger.Emitter
	firstLogger.Emitter = &lines
	defer func() { firstLogger.Emitter = standardError }()

	forEachTCP(t, func(t *testing.T, cfg Config) {
		c := newWorld(t, 1).newPeer(cfg, "IPv4")
		c.listen()
		s := c.do(api.Request{Kind: api.KindSocket, Network: api.UDP}).NewSock
		c.do(api.Request{Kind: api.KindBind, Sock: s, Addr: netip.MustParseAddrPort("[::]:80")})
		local := netip.MustParseAddrPort("127.0.0.1:80")
		for _, ends := range [][2]netip.AddrPort{{local, c.hostAddr}, {c.peerAddr, local}} {
			c.sendIPv4(udp4(ends[0], ends[1], nil))
			c.send(synFrame(c.world.mac(), ends[0].Addr(), ends[1].Addr()))
			c.settle()
		}
		if ip := c.h.Stats().IP; ip.BadSource != 2 || ip.OtherAddress != 2 || ip.PacketsIn != 4 || lines.Load() != 0 {
			t.Errorf("gVisor has logged %d lines; %+v", lines.Load(), ip)
		}
	})
}
