package stack

import (
	"encoding/binary"
	"log/slog"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
)

// newPeerWorld returns a host at 10.0.0.1 and fd00::1, and the frames of its
// peers.
func newPeerWorld(t *testing.T) (*world, *randomFrames) {
	w := newWorld(t, 1)
	peer := hal.MAC{2, 0, 0, 0, 0, 0x77}
	w.open(Config{}, Interface{
		Addrs:     []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24"), netip.MustParsePrefix("fd00::1/64")},
		Neighbors: []Neighbor{{Addr: netip.MustParseAddr("10.0.0.2"), MAC: peer}, {Addr: netip.MustParseAddr("fd00::2"), MAC: peer}},
	})
	w.until("the host is ready", time.Minute, w.isReady)
	g := newFrames(1, w.mac())
	g.noFaults = true
	w.stations = append(w.stations, g.record)
	return w, g
}

func (w *world) drops(reason string) uint64 { return w.h.Stats().Interfaces[0].Drops[reason] }

// syn returns a SYN from a port of a peer to port 80, in a frame to a link address.
func (g *randomFrames) syn(to hal.MAC, from, at netip.Addr, port uint16) []byte {
	body := g.segment(netip.AddrPortFrom(from, port), nil)
	putSum(body, len(body), 16, 6, from, at)
	f := g.packet(from, at, 6, body, 0, false, 0)
	copy(f, to[:])
	return f
}

// Fragments of a packet that is never complete are counted when the host drops them, and those of a complete one are not.
func TestIncompleteFragmentsAreCounted(t *testing.T) {
	w, g := newPeerWorld(t)
	for _, c := range [][2]string{{"10.0.0.2", "10.0.0.1"}, {"fd00::2", "fd00::1"}} {
		from, to := netip.MustParseAddr(c[0]), netip.MustParseAddr(c[1])
		before := w.drops("rx-incomplete-fragments")
		datagram := make([]byte, 32)
		binary.BigEndian.PutUint16(datagram[2:], 9)
		binary.BigEndian.PutUint16(datagram[4:], 32)
		w.send(g.packet(from, to, 17, datagram[:16], 0, true, 1))
		w.send(g.packet(from, to, 17, datagram[16:], 16, false, 1))
		w.send(g.packet(from, to, 17, datagram[:16], 0, true, 2))
		w.send(g.packet(from, to, 17, datagram[:16], 16, true, 2))
		w.settle()
		if n := w.drops("rx-incomplete-fragments") - before; n != 0 {
			t.Errorf("from %v: %d fragments counted while the others may arrive", from, n)
		}
		w.pass(time.Minute + time.Second)
		if n := w.drops("rx-incomplete-fragments") - before; n != 2 {
			t.Errorf("from %v: %d fragments counted, want 2", from, n)
		}
	}
}

// Fragments that never become a packet displace the oldest ones long before their timeout, so their memory is bounded.
func TestOldestFragmentsMakeRoom(t *testing.T) {
	for _, addrs := range [][3]string{{"10.0.0.1", "10.0.0.2", "10.0.0.3"}, {"fd00::1", "fd00::2", "fd00::3"}} {
		to, from, flooder := netip.MustParseAddr(addrs[0]), netip.MustParseAddr(addrs[1]), netip.MustParseAddr(addrs[2])
		w, g := newPeerWorld(t)
		datagram := append([]byte{0, 9, 0, 9, 0, 32, 0, 0}, make([]byte, 24)...)
		putSum(datagram, len(datagram), 6, 17, from, to)
		piece := make([]byte, 1400)
		for id, others := range []int{10, 3000} { // the latter are more than 4 MiB
			before := w.h.Stats().UDP.UnknownPort
			w.send(g.packet(from, to, 17, datagram[:16], 0, true, uint32(id)))
			for n := range others {
				w.send(g.packet(flooder, to, 17, piece, 8, true, uint32(100*id+n)))
				w.settle()
			}
			w.send(g.packet(from, to, 17, datagram[16:], 16, false, uint32(id)))
			w.settle()
			if isComplete := w.h.Stats().UDP.UnknownPort > before; isComplete != (others == 10) {
				t.Errorf("to %v, around %d other fragments: the datagram is complete: %t", to, others, isComplete)
			}
		}
	}
}

// A TCP segment in a broadcast or multicast frame is dropped (RFC 1122, section 4.2.3.10).
func TestBroadcastSYNIsDropped(t *testing.T) {
	w, g := newPeerWorld(t)
	listen(t, w.h, api.TCP, "[::]:80")
	answers := 0
	w.stations = append(w.stations, func([]byte) { answers++ })
	port := uint16(1000)
	for _, c := range [][2]string{{"10.0.0.2", "10.0.0.1"}, {"fd00::2", "fd00::1"}} {
		from, to := netip.MustParseAddr(c[0]), netip.MustParseAddr(c[1])
		for _, mac := range []hal.MAC{hal.Broadcast, {1, 0, 0x5e, 0, 0, 1}, {0x33, 0x33, 0, 0, 0, 1}, w.mac()} {
			port++
			answers = 0
			before := w.drops("rx-tcp-broadcast")
			w.send(g.syn(mac, from, to, port))
			w.settle()
			dropped := w.drops("rx-tcp-broadcast") - before
			if toHost := mac == w.mac(); toHost != (answers == 1) || toHost != (dropped == 0) {
				t.Errorf("SYN from %v in a frame to %v: %d answers, %d drops", from, mac, answers, dropped)
			}
		}
	}
}

// A promiscuous device also delivers the frames for other MAC addresses. The host must not answer them.
func TestFrameForAnotherMACIsDropped(t *testing.T) {
	inBothFamilies(t, func(t *testing.T, c *testPeer) {
		c.frames.to = hal.MAC{2, 9, 9, 9, 9, 9}
		for _, flags := range []byte{ack | fin, syn} { // for the open connection, and for a new one
			c.segments = nil
			c.say(flags, "")
			c.pass(time.Second)
			if len(c.segments) > 0 {
				t.Errorf("the host answers the flags %#x with %+v", flags, c.segments)
			}
			c.nextPort()
		}
		if n := c.drops("rx-other-host"); n != 2 {
			t.Errorf("%d drops are counted, want 2", n)
		}
	})
}

// Connections for which the backlog has no room are counted.
func TestFullAcceptQueueIsCounted(t *testing.T) {
	w, g := newPeerWorld(t)
	l := socketOf(t, w.h, api.TCP)
	ok(t, w.h, api.Request{Kind: api.KindBind, Sock: l, Addr: netip.MustParseAddrPort("[::]:80")})
	ok(t, w.h, api.Request{Kind: api.KindListen, Sock: l, Backlog: 1})
	from, to := netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("10.0.0.1")
	for port := uint16(1001); port <= 1005; port++ {
		w.send(g.syn(w.mac(), from, to, port))
		w.settle()
		w.send(g.syn(w.mac(), from, to, port)) // the last ACK of the handshake, if the SYN was answered
		w.settle()
	}
	if n := w.h.Stats().TCP.AcceptQueueFull; n != 6 {
		t.Errorf("%d segments counted, want 6: three SYNs, each sent twice", n)
	}
}

// A packet that the IP layer drops is counted once, by its reason.
func TestDropsOfTheIPLayerAreCounted(t *testing.T) {
	w, g := newPeerWorld(t)
	packet := func(from, to string, proto uint8) []byte {
		a, b := netip.MustParseAddr(from), netip.MustParseAddr(to)
		body := []byte{135, 0, 0, 99, 0, 12, 0, 0, 1, 2, 3, 4} // a datagram, or a neighbor solicitation that is cut
		at := 6
		if proto == 58 {
			at, body[3] = 2, 0
		}
		putSum(body, len(body), at, proto, a, b)
		return g.packet(a, b, proto, body, 0, false, 0)
	}
	frame := func(etherType uint16, payload ...byte) []byte {
		return ether(w.mac(), hal.MAC{2, 0, 0, 0, 0, 0x77}, etherType, payload)
	}
	var s IPStats
	for _, c := range []struct {
		name    string
		frame   []byte
		counter *uint64
	}{
		{"IPv4 to another host", packet("10.0.0.2", "10.0.0.9", 17), &s.OtherAddress},
		{"IPv6 to another host", packet("fd00::2", "fd00::9", 17), &s.OtherAddress},
		{"IPv4 to a group without members", packet("10.0.0.2", "239.1.2.3", 17), &s.OtherAddress},
		{"IPv6 to a group without members", packet("fd00::2", "ff05::9", 17), &s.OtherAddress},
		{"IPv4 from a group", packet("239.1.2.3", "10.0.0.1", 17), &s.BadSource},
		{"IPv6 from a group", packet("ff05::9", "fd00::1", 17), &s.BadSource},
		{"from a loopback address", packet("127.0.0.1", "10.0.0.1", 17), &s.BadSource},
		{"of a VLAN", frame(0x8100, append([]byte{0, 5}, packet("10.0.0.2", "10.0.0.1", 17)[12:]...)...), &s.UnknownProtocol},
		{"LLDP", frame(0x88cc, 0, 0), &s.UnknownProtocol},
		{"SCTP over IPv4", packet("10.0.0.2", "10.0.0.1", 132), &s.UnknownProtocol},
		{"SCTP over IPv6", packet("fd00::2", "fd00::1", 132), &s.UnknownProtocol},
		{"ARP that is cut", frame(0x0806, 0, 1, 8, 0, 6, 4, 0, 1), &s.Malformed},
		{"a neighbor solicitation that is cut", packet("fd00::2", "fd00::1", 58), &s.Malformed},
	} {
		s = w.h.Stats().IP
		*c.counter++
		w.send(c.frame)
		w.settle()
		got := w.h.Stats().IP
		s.PacketsIn, s.PacketsOut, s.Delivered = got.PacketsIn, got.PacketsOut, got.Delivered
		if got != s {
			t.Errorf("%s: %+v, want %+v", c.name, got, s)
		}
	}
}

// A host that forwards counts the packets for which it has no route.
func TestPacketsWithoutRouteAreCounted(t *testing.T) {
	w := newWorld(t, 1)
	w.open(Config{Forward: true}, Interface{Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24"), netip.MustParsePrefix("fd00::1/64")}})
	w.until("the host is ready", time.Minute, w.isReady)
	g := newFrames(1, w.mac())
	g.noFaults = true
	w.send(g.syn(w.mac(), netip.MustParseAddr("10.0.0.2"), netip.MustParseAddr("10.9.0.1"), 1000))
	w.send(g.syn(w.mac(), netip.MustParseAddr("fd00::2"), netip.MustParseAddr("fd09::1"), 1000))
	w.settle()
	if s := w.h.Stats().IP; s.NotForwarded != 2 {
		t.Errorf("%+v, want 2 that were not forwarded", s)
	}
}

// The host warns of the first packet that it drops for a partial checksum, and not of damaged ones.
func TestPartialChecksumsAreReportedOnce(t *testing.T) {
	for _, c := range [][2]string{{"10.0.0.2", "10.0.0.1"}, {"fd00::2", "fd00::1"}} {
		var log strings.Builder
		w := newWorld(t, 1)
		w.open(Config{Logger: slog.New(slog.NewTextHandler(&log, nil))}, Interface{Addrs: []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24")}})
		g := newFrames(1, w.mac())
		g.noFaults = true
		from, to := netip.MustParseAddr(c[0]), netip.MustParseAddr(c[1])
		var pseudo offload.Sum
		pseudo.Add(append(from.AsSlice(), to.AsSlice()...))
		pseudo.AddUint16(17 + 8)
		for i, step := range []struct {
			checksum uint16
			warnings int
		}{{pseudo.Fold() + 1, 0}, {pseudo.Fold(), 1}, {pseudo.Fold(), 1}} {
			w.send(g.packet(from, to, 17, binary.BigEndian.AppendUint16([]byte{0, 7, 0, 7, 0, 8}, step.checksum), 0, false, 0))
			w.settle()
			w.h.DriveOps() // writes the log
			if n := w.drops("rx-bad-checksum"); n != uint64(i+1) || strings.Count(log.String(), "partial checksums") != step.warnings {
				t.Errorf("packet %d from %v: %d drops, and the log has %q", i, from, n, log.String())
			}
		}
	}
}
