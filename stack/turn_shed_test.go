package stack

import (
	"bytes"
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/overload"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// A flood is one frame that a scriptedServer gets again and again.
type flood struct {
	name   string
	frame  []byte
	reason string // under which a busy host sheds it; empty if it is wanted
}

// The ports of a scriptedServer, and of the stranger that floods it.
const (
	openPort      = 7 // TCP and UDP, on both IP versions
	closedPort    = 9
	ipv4Port      = 11 // TCP and UDP, on the host's IPv4 address only
	connectedPort = 13 // UDP, connected to the stranger's port
	formerPort    = 15 // TCP and UDP, whose sockets are closed
	strangerPort  = 9999
)

var (
	stranger4, stranger6 = netip.AddrFrom4([4]byte{172, 16, strangerPort >> 8, strangerPort & 0xff}), netip.MustParseAddr("fd01::1")
	joinedGroup          = netip.MustParseAddr("239.1.1.1")
)

// ipFrame returns a frame from the stranger. The transport header has its checksum at sumAt, unless
// that is 0. options are IPv4 options, or the options of a destination header.
func ipFrame(to netip.Addr, proto byte, body []byte, sumAt int, options ...byte) []byte {
	be, mac := binary.BigEndian, scriptedMAC
	from := stranger6
	if to.Is4() {
		from = stranger4
	}
	if to.IsMulticast() || to.As16()[15] == 255 {
		mac = hal.Broadcast
	}
	addrs := slices.Concat(from.AsSlice(), to.AsSlice())
	if sumAt > 0 {
		var pseudo uint16
		if proto != iphdr.ICMP {
			pseudo = stacktest.Sum(uint16(proto)+uint16(len(body)), addrs)
		}
		be.PutUint16(body[sumAt:], ^stacktest.Sum(pseudo, body))
	}
	if to.Is4() {
		ip := slices.Concat([]byte{0x45 + byte(len(options)/4), 0, 0, byte(20 + len(options) + len(body)), 0, 0, 0, 0, 255, proto, 0, 0}, addrs, options)
		be.PutUint16(ip[10:], ^stacktest.Sum(0, ip))
		return stacktest.Ether(mac, scriptedRouterMAC, iphdr.EtherIPv4, append(ip, body...))
	}
	if len(options) > 0 {
		body = slices.Concat([]byte{proto, 0, 0, 0}, options, body)
		proto = iphdr.DstOpts
	}
	return stacktest.Ether(mac, scriptedRouterMAC, iphdr.EtherIPv6, slices.Concat([]byte{0x60, 0, 0, 0, 0, byte(len(body)), proto, 255}, addrs, body))
}

func tcpFrame(to netip.Addr, port uint16, flags header.TCPFlags, options ...byte) []byte {
	s := make(header.TCP, header.TCPMinimumSize)
	s.Encode(&header.TCPFields{SrcPort: strangerPort, DstPort: port, Flags: flags, DataOffset: header.TCPMinimumSize, WindowSize: 60000})
	return ipFrame(to, iphdr.TCP, s, header.TCPChecksumOffset, options...)
}

func udpFrame(to netip.Addr, fromPort, port uint16) []byte {
	d := make(header.UDP, header.UDPMinimumSize+2)
	d.Encode(&header.UDPFields{SrcPort: fromPort, DstPort: port, Length: uint16(len(d))})
	return ipFrame(to, iphdr.UDP, d, 6)
}

// icmpFrame returns a message of ICMP or ICMPv6. rest follows its first eight bytes.
func icmpFrame(to netip.Addr, type4, type6 byte, rest []byte) []byte {
	proto, kind := byte(iphdr.ICMP), type4
	if to.Is6() {
		proto, kind = iphdr.ICMPv6, type6
	}
	return ipFrame(to, proto, slices.Concat([]byte{kind, 0, 0, 0, 0, 0, 0, 0}, rest), 2)
}

// sentBy returns a datagram from an address to the stranger, as an ICMP error quotes it.
func sentBy(from netip.Addr) []byte {
	ip := udpFrame(from, openPort, openPort)[hal.EthernetHeaderLen:]
	size := from.BitLen() / 8
	addrs := ip[bytes.Index(ip, from.AsSlice())-size:][:2*size]
	copy(addrs, slices.Concat(addrs[size:], addrs[:size]))
	return ip
}

// fragmentFrame returns a later fragment of a datagram.
func fragmentFrame(to netip.Addr) []byte {
	if to.Is6() {
		return ipFrame(to, iphdr.Fragment, append([]byte{iphdr.UDP, 0, 0, 9, 0, 0, 0, 1}, make([]byte, 8)...), 0)
	}
	frame := ipFrame(to, iphdr.UDP, make([]byte, 8), 0)
	ip := header.IPv4(frame[hal.EthernetHeaderLen:])
	ip.SetFlagsFragmentOffset(header.IPv4FlagMoreFragments, 8)
	ip.SetChecksum(0)
	ip.SetChecksum(^ip.CalculateChecksum())
	return frame
}

// floods returns the floods that need no connection.
func floods() (all []flood) {
	const syn, ack, rst, fin = header.TCPFlagSyn, header.TCPFlagAck, header.TCPFlagRst, header.TCPFlagFin
	for _, host := range []netip.Addr{scriptedHost, scriptedHost6} {
		other, version, padding := host.Next(), "IPv6 ", []byte{0, 0, 0, 0}
		if host.Is4() {
			version = "IPv4 "
		}
		for _, f := range []flood{
			{"SYN for a closed port", tcpFrame(host, closedPort, syn), bridge.DropClosedPort},
			{"SYN for a former listener", tcpFrame(host, formerPort, syn), bridge.DropClosedPort},
			{"SYN with IP options", tcpFrame(host, closedPort, syn, padding...), bridge.DropClosedPort},
			{"ACK for a closed port", tcpFrame(host, closedPort, ack), bridge.DropStray},
			{"ACK for a listener", tcpFrame(host, openPort, ack), bridge.DropStray},
			{"ACK with IP options", tcpFrame(host, openPort, ack, padding...), bridge.DropStray},
			{"SYN-ACK", tcpFrame(host, openPort, syn|ack), bridge.DropStray},
			{"SYN with FIN", tcpFrame(host, openPort, syn|fin), bridge.DropStray},
			{"segment without flags", tcpFrame(host, openPort, 0), bridge.DropStray},
			{"reset", tcpFrame(host, openPort, rst), bridge.DropIgnored},
			{"datagram for a closed port", udpFrame(host, strangerPort, closedPort), bridge.DropDatagram},
			{"datagram for a former socket", udpFrame(host, strangerPort, formerPort), bridge.DropDatagram},
			{"unknown protocol", ipFrame(host, 99, make([]byte, 20), 0), bridge.DropDatagram},
			{"ping", icmpFrame(host, 8, 128, nil), bridge.DropPing},
			{"echo reply", icmpFrame(host, 0, 129, nil), bridge.DropIgnored},
			{"unknown ICMP message", icmpFrame(host, 200, 200, nil), bridge.DropIgnored},
			{"ICMP error about another host", icmpFrame(host, 3, 1, sentBy(other)), bridge.DropIgnored},
			{"SYN for another host", tcpFrame(other, openPort, syn), bridge.DropIgnored},
			{"ACK for another host", tcpFrame(other, openPort, ack), bridge.DropIgnored},
			{"datagram for another host", udpFrame(other, strangerPort, openPort), bridge.DropIgnored},
			{"fragment for another host", fragmentFrame(other), bridge.DropIgnored},

			{"datagram for a socket", udpFrame(host, strangerPort, openPort), ""},
			{"ICMP error", icmpFrame(host, 3, 1, sentBy(host)), bridge.DropControl},
			{"fragment", fragmentFrame(host), bridge.DropShedFragment},
		} {
			f.name = version + f.name
			all = append(all, f)
		}
	}
	arp := func(sender, target netip.Addr) []byte {
		return stacktest.Ether(hal.Broadcast, scriptedRouterMAC, iphdr.EtherARP, stacktest.ARP(1, scriptedRouterMAC, sender, hal.MAC{}, target))
	}
	solicitation := func(target netip.Addr) []byte {
		return icmpFrame(netip.MustParseAddr("ff02::1:ff00:2"), 0, 135, target.AsSlice())
	}
	probe := stacktest.ICMP6(netip.IPv6Unspecified(), netip.MustParseAddr("ff02::1:ff00:3"),
		append([]byte{135, 0, 0, 0, 0, 0, 0, 0}, scriptedHost6.Next().AsSlice()...))
	allNodes, subnet := netip.IPv6LinkLocalAllNodes(), netip.MustParseAddr("10.0.0.255")
	return append(all, []flood{
		{"SYN for the other IP version", tcpFrame(scriptedHost6, ipv4Port, syn), bridge.DropClosedPort},
		{"datagram for the other IP version", udpFrame(scriptedHost6, strangerPort, ipv4Port), bridge.DropDatagram},
		{"datagram from another peer", udpFrame(scriptedHost, strangerPort+1, connectedPort), bridge.DropDatagram},
		{"DHCP without a client", udpFrame(scriptedHost, 67, 68), bridge.DropDatagram},
		{"broadcast for a closed port", udpFrame(subnet, strangerPort, closedPort), bridge.DropIgnored},
		{"datagram for another group", udpFrame(joinedGroup.Next(), strangerPort, openPort), bridge.DropIgnored},
		{"ARP for another host", arp(scriptedRouter, scriptedHost.Next()), bridge.DropIgnored},
		{"solicitation for another host", solicitation(scriptedHost6.Next()), bridge.DropIgnored},
		{"unknown EtherType", stacktest.Ether(scriptedMAC, scriptedRouterMAC, 0x88b5, make([]byte, 46)), bridge.DropIgnored},

		{"datagram for a bound address", udpFrame(scriptedHost, strangerPort, ipv4Port), ""},
		{"datagram from the peer", udpFrame(scriptedHost, strangerPort, connectedPort), ""},
		{"broadcast for a socket", udpFrame(subnet, strangerPort, openPort), ""},
		{"limited broadcast", udpFrame(netip.MustParseAddr("255.255.255.255"), strangerPort, openPort), ""},
		{"datagram for all nodes", udpFrame(allNodes, strangerPort, openPort), ""},
		{"datagram for a joined group", udpFrame(joinedGroup, strangerPort, openPort), ""},

		{"ARP for the host", arp(scriptedRouter, scriptedHost), bridge.DropControl},
		{"ARP announcement", arp(scriptedRouter, scriptedRouter), bridge.DropControl},
		{"ARP probe", arp(netip.IPv4Unspecified(), scriptedHost.Next()), bridge.DropControl},
		{"solicitation for the host", solicitation(scriptedHost6), bridge.DropControl},
		{"probe for an IPv6 address", stacktest.Ether(hal.Broadcast, scriptedRouterMAC, iphdr.EtherIPv6, probe), bridge.DropControl},
		{"router advertisement", stacktest.Advertisement(scriptedRouterMAC, netip.MustParseAddr("fe80::1"), 0, 0, nil), bridge.DropControl},
		{"IGMP query", ipFrame(netip.MustParseAddr("224.0.0.1"), iphdr.IGMP, []byte{0x11, 100, 0xee, 0x9b, 0, 0, 0, 0}, 0), bridge.DropControl},
	}...)
}

// newScriptedServer returns a host that has the sockets of the ports above.
func newScriptedServer(t testing.TB, cores int, changes ...func(*Interface)) scriptedServer {
	h := new(scriptedClients).open(t, cores, changes...)
	bind := func(network api.Network, at netip.Addr, port uint16) api.QD {
		qd := must(h.lib.Socket(network))
		must(0, h.lib.Bind(qd, netip.AddrPortFrom(at, port)))
		if network == api.TCP {
			must(0, h.lib.Listen(qd, 16))
		}
		return qd
	}
	for _, network := range []api.Network{api.TCP, api.UDP} {
		bind(network, netip.IPv6Unspecified(), openPort)
		bind(network, scriptedHost, ipv4Port)
		must(0, h.lib.Close(bind(network, netip.IPv6Unspecified(), formerPort)))
	}
	h.wait(h.lib.Connect(bind(api.UDP, netip.IPv6Unspecified(), connectedPort), netip.AddrPortFrom(stranger4, strangerPort)))
	member := must(h.lib.Net().ListenPacket("udp4", ":0"))
	must(0, member.(*api.PacketConn).JoinGroup(joinedGroup))
	t.Cleanup(func() { member.Close() })
	return h
}

// receive gives the host a frame so many times, in bursts of the given size, and returns when the
// host has processed the frames.
func (h scriptedServer) receive(frame []byte, times, burst int) {
	h.receiveWith(frame, times, burst, func() {})
}

// receiveWith is like receive, and calls beforeBurst within each turn.
func (h scriptedServer) receiveWith(frame []byte, times, burst int, beforeBurst func()) {
	h.dev.step = func() {
		beforeBurst()
		if len(h.dev.ring) == 0 && times == 0 {
			h.dev.step = nil
		}
		for ; times > 0 && len(h.dev.ring) < burst; times-- {
			h.dev.ring = append(h.dev.ring, frame)
		}
	}
	h.turnUntil("the device is empty", func() bool { return h.dev.step == nil })
}

// shed returns the counters of shed packets that are not zero.
func (h scriptedServer) shed() map[string]uint64 {
	counts := map[string]uint64{}
	for reason, n := range h.own.links[0].bridge.Drops() {
		if n > 0 && (reason == bridge.DropClosedPort || strings.HasPrefix(reason, "rx-shed-")) {
			counts[reason] = n
		}
	}
	return counts
}

// spendBudget uses up the spare time of a core and the budget of a kind. The caller holds the turn.
func spendBudget(e *engine, k overload.Kind) {
	for !e.slowShare.Sheds(k) {
		e.slowShare.Charge(k, int64(time.Millisecond))
	}
}

// wants reports whether the host sheds nothing of a flood, although it has spent all its budgets.
func (h scriptedServer) wants(frame []byte) bool {
	before := h.shed()
	h.receiveWith(frame, 2*turnFrames, turnFrames, func() {
		for k := overload.Wanted + 1; k < overload.Kinds; k++ {
			spendBudget(h.own, k)
		}
	})
	h.own.loop.Do(func() { h.own.slowShare = overload.Share{} })
	return maps.Equal(before, h.shed())
}

func TestBusyHostShedsOnlySlowPackets(t *testing.T) {
	for _, cores := range []int{1, 3} {
		h := newScriptedServer(t, cores)
		for _, f := range floods() {
			before := h.shed()
			h.wants(f.frame)
			reasons := ""
			for reason, n := range h.shed() {
				if n > before[reason] {
					reasons += reason
				}
			}
			if reasons != f.reason {
				t.Errorf("%d cores: %s is shed as %q, want %q", cores, f.name, reasons, f.reason)
			}
		}
		h.lib.Exit()
		for _, warning := range []string{"SYNs for closed ports", "for no connection", "datagrams for closed ports", "pings were", "get no reply", "incomplete packets", "messages of ARP"} {
			if !strings.Contains(h.log.String(), warning) {
				t.Errorf("%d cores: the log lacks %q: %s", cores, warning, h.log)
			}
		}
	}
}

// The bursts take more time than a core can save, but the core is idle between them.
func TestHostWithSpareTimeShedsNothing(t *testing.T) {
	const bursts, size = 3, 1500
	h := newScriptedServer(t, 1)
	countTime(h.own)
	for range bursts {
		h.dev.elapsed += time.Second
		h.receive(tcpFrame(scriptedHost, openPort, header.TCPFlagAck), size, size)
	}
	h.lib.Exit()
	if h.dev.resets != bursts*size {
		t.Errorf("%d of %d segments have got a reset, and the host has shed %v", h.dev.resets, bursts*size, h.shed())
	}
}

// BenchmarkFlood measures what a packet of a flood costs a busy core. A request is the yardstick.
func BenchmarkFlood(b *testing.B) {
	b.Run("request", func(b *testing.B) {
		c := &scriptedClients{repeats: true}
		c.dial(64, 7)
		c.open(b, 1).serve(func() bool { return c.responses < b.N })
	})
	for _, f := range floods() {
		b.Run(f.name, func(b *testing.B) {
			h := newScriptedServer(b, 1)
			h.own.loop.Do(func() { spendBudget(h.own, overload.Lease) }) // and so its spare time
			b.ResetTimer()
			h.receive(f.frame, b.N, 64)
		})
	}
}
