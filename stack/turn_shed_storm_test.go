package stack

import (
	"bytes"
	"math"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/overload"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

var neighborMAC = hal.MAC{2, 0, 0, 0, 0, 9}

// neighborRequest returns an ARP request or a neighbor solicitation for the host.
func neighborRequest(from netip.Addr, mac hal.MAC) []byte {
	if from.Is4() {
		return stacktest.Ether(hal.Broadcast, mac, iphdr.EtherARP, stacktest.ARP(1, mac, from, hal.MAC{}, scriptedHost))
	}
	body := slices.Concat([]byte{135, 0, 0, 0, 0, 0, 0, 0}, scriptedHost6.AsSlice(), []byte{1, 1}, mac[:])
	return stacktest.Ether(scriptedMAC, mac, iphdr.EtherIPv6, stacktest.ICMP6(from, scriptedHost6, body))
}

// neighborReply returns an ARP reply or a solicited neighbor advertisement.
func neighborReply(from netip.Addr, mac hal.MAC) []byte {
	if from.Is4() {
		return stacktest.Ether(scriptedMAC, mac, iphdr.EtherARP, stacktest.ARP(2, mac, from, scriptedMAC, scriptedHost))
	}
	body := slices.Concat([]byte{136, 0, 0, 0, 0x60, 0, 0, 0}, from.AsSlice(), []byte{2, 1}, mac[:])
	return stacktest.Ether(scriptedMAC, mac, iphdr.EtherIPv6, stacktest.ICMP6(from, scriptedHost6, body))
}

// tooBig returns a message that reports an MTU of 1,280 for an IP packet of the host.
func tooBig(packet []byte) []byte {
	if iphdr.IsV4(packet) {
		return ipFrame(scriptedHost, iphdr.ICMP, append([]byte{3, 4, 0, 0, 0, 0, 5, 0}, packet[:iphdr.V4Len+8]...), 2)
	}
	return ipFrame(scriptedHost6, iphdr.ICMPv6, append([]byte{2, 0, 0, 0, 0, 0, 5, 0}, packet[:iphdr.V6Len+8]...), 2)
}

// dhcpReply returns the beginning of a DHCP message for a client.
func dhcpReply(client hal.MAC) []byte {
	from, to := netip.AddrPortFrom(scriptedRouter, 67), netip.MustParseAddrPort("255.255.255.255:68")
	message := append(make([]byte, 28), client[:]...)
	return stacktest.Ether(hal.Broadcast, scriptedRouterMAC, iphdr.EtherIPv4, stacktest.UDP4(from, to, message))
}

// kindOf classifies a packet other than a TCP segment on the first core.
func (h scriptedServer) kindOf(frame []byte) (kind overload.Kind) {
	headers, _ := offload.Parse(frame)
	h.own.loop.Do(func() { kind = h.own.classifier.Packet(&headers, frame) })
	return kind
}

func FuzzClassifier(f *testing.F) {
	for _, flood := range floods() {
		f.Add(flood.frame)
	}
	f.Add(dhcpReply(scriptedMAC))
	f.Add(tooBig(sentBy(scriptedHost)))
	f.Add(neighborReply(scriptedRouter6, neighborMAC))
	h := newScriptedServer(f, 1)
	f.Fuzz(func(t *testing.T, frame []byte) {
		for n := range len(frame) + 1 { // the packet may continue in the next frame
			if _, err := offload.Parse(frame[:n]); err == nil {
				h.kindOf(frame[:n:n])
			}
		}
	})
}

// beginStorm makes the host behave as in a mixed storm from strangers that is so strong that no
// packet of its kinds is processed.
func (h scriptedServer) beginStorm() {
	frames := [][]byte{dhcpReply(neighborMAC)}
	for host, stranger := range map[netip.Addr]string{scriptedHost: "10.0.0.77", scriptedHost6: "fe80::77"} {
		from, mac := netip.MustParseAddr(stranger), hal.MAC{2, 0, 0, 0, 0, 77}
		frames = append(frames, neighborRequest(from, mac), neighborReply(from, mac), tooBig(sentBy(host)),
			fragmentFrame(host), udpFrame(host, strangerPort, closedPort))
	}
	kinds := convertAll(frames, h.kindOf)
	h.dev.step = func() {
		for _, k := range kinds {
			spendBudget(h.own, k)
		}
	}
}

// exchange calls send, and returns the first IP or ARP packet of the host that matches.
func (h scriptedServer) exchange(t *testing.T, send func(), matches func(*offload.Headers, []byte) bool) (found []byte) {
	t.Helper()
	h.dev.onFrame = func(frame []byte) {
		headers, _ := offload.Parse(frame)
		if found == nil && matches(&headers, frame) {
			found = frame[headers.L3:]
		}
	}
	send()
	h.turnUntil("the host sends the expected packet", func() bool { return found != nil })
	return found
}

// sender returns a function that puts a frame into the device.
func (h scriptedServer) sender(frame []byte) func() {
	return func() { h.dev.ring = append(h.dev.ring, frame) }
}

// dialer returns a function that begins a dial.
func (h scriptedServer) dialer(t *testing.T, to netip.Addr) func() {
	return func() { connectTo(h.Host, socketOf(t, h.Host, api.TCP), netip.AddrPortFrom(to, 80).String()) }
}

func isSegment(h *offload.Headers, _ []byte) bool { return h.Proto == iphdr.TCP }

func TestNeighborsStayResolvedInAStorm(t *testing.T) {
	neighbor4, neighbor6 := netip.MustParseAddr("10.0.0.9"), netip.MustParseAddr("fd00::9")
	for _, c := range []struct{ peer, nextHop, asksFrom netip.Addr }{
		{stranger4, scriptedRouter, scriptedRouter},
		{stranger6, scriptedRouter6, scriptedRouter6},
		{stranger6, scriptedRouter6, netip.MustParseAddr("fe80::1")},
		{neighbor4, neighbor4, neighbor4},
		{neighbor6, neighbor6, neighbor6},
	} {
		isRequest := func(_ *offload.Headers, frame []byte) bool { return bytes.Contains(frame, c.nextHop.AsSlice()) }
		isReply := func(h *offload.Headers, frame []byte) bool {
			isARPReply := h.EtherType == iphdr.EtherARP && header.ARP(frame[h.L3:]).Op() == header.ARPReply
			return hal.MAC(frame) == neighborMAC && (isARPReply || h.ICMPType == uint8(header.ICMPv6NeighborAdvert))
		}
		for _, cores := range []int{1, 3} {
			h := newScriptedServer(t, cores, func(i *Interface) { i.Neighbors = nil })
			h.beginStorm()
			h.exchange(t, h.dialer(t, c.peer), isRequest)
			h.exchange(t, h.sender(neighborReply(c.nextHop, neighborMAC)), isSegment)
			h.exchange(t, h.sender(neighborRequest(c.asksFrom, neighborMAC)), isReply)
			h.lib.Exit()
		}
	}
}

func TestNeighborIsAStrangerAfterItsUse(t *testing.T) {
	h := newScriptedServer(t, 1)
	neighbor := netip.MustParseAddr("10.0.0.9")
	var hop *bridge.NextHop
	h.own.loop.Do(func() { hop, _ = h.own.routeCache.Acquire(&bridge.RouteKey{Remote: neighbor}) })
	h.own.loop.Do(hop.Release)
	if kind := h.kindOf(neighborRequest(neighbor, neighborMAC)); kind != overload.NeighborRequest {
		t.Errorf("its request has the kind %d", kind)
	}
}

func TestPacketTooBigTakesEffectInAStorm(t *testing.T) {
	forOneAndSeveralCores(t, func(h scriptedServer) {
		ln, err := h.lib.Net().Listen("tcp", ":80")
		if err != nil {
			t.Fatal(err)
		}
		defer ln.Close()
		syn := make(header.TCP, header.TCPMinimumSize+header.TCPOptionMSSLength)
		syn.Encode(&header.TCPFields{SrcPort: strangerPort, DstPort: 80, Flags: header.TCPFlagSyn, DataOffset: uint8(len(syn))})
		header.EncodeMSSOption(1460, syn[header.TCPMinimumSize:])
		p := h.newPeer(t, strangerPort, 80)
		p.await(header.TCPFlagSyn, func() { h.receive(ipFrame(scriptedHost, iphdr.TCP, syn, header.TCPChecksumOffset), 1, 1) })
		p.fields.SeqNum++
		p.send(header.TCPFlagAck)
		conn, err := ln.Accept()
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()

		hasSize := func(size int) func(*offload.Headers, []byte) bool {
			return func(h *offload.Headers, _ []byte) bool { return h.Total-h.L3 == size }
		}
		h.beginStorm()
		segment := h.exchange(t, func() { conn.Write(make([]byte, 1460)) }, hasSize(1500))
		h.exchange(t, h.sender(tooBig(segment)), hasSize(1280))

		segment = h.exchange(t, h.dialer(t, stranger6), func(h *offload.Headers, _ []byte) bool { return h.Dst == stranger6 })
		if kind := h.kindOf(tooBig(segment)); kind != overload.TooBig {
			t.Errorf("the message for IPv6 has the kind %d", kind)
		}
		p.send(header.TCPFlagRst)
	})
}

func TestLeaseIsRenewedInAStorm(t *testing.T) {
	dev := new(scriptedClients)
	server := stacktest.NewDHCPServer(stacktest.Link{
		T:      t,
		Send:   func(frame []byte) { dev.ring = append(dev.ring, frame) },
		Attach: func(receive func([]byte)) { dev.onFrame = receive },
	}, time.Hour)
	server.IP = netip.MustParseAddr("10.0.0.67")
	server.Extra = []dhcpv4.Option{
		dhcpv4.OptRouter(scriptedRouter.AsSlice()),
		{Code: dhcpv4.OptionRenewTimeValue, Value: dhcpv4.Duration(time.Second)},
	}
	h := dev.open(t, 1, func(i *Interface) { i.DHCP = true })
	h.beginStorm()
	obtained := map[time.Time]bool{}
	h.turnUntil("the lease is renewed", func() bool {
		dev.elapsed += time.Millisecond
		leases, _ := h.Leases()
		for _, l := range leases {
			obtained[l.Obtained] = true
		}
		return len(obtained) > 1
	})
}

// The storm keeps the device from getting empty, and nine of ten frames belong to it.
func TestForgedStormDoesNotStopRequests(t *testing.T) {
	response := stacktest.UDP4(netip.AddrPortFrom(scriptedHost, 7), netip.MustParseAddrPort("172.16.0.1:1"), nil)
	response[9] = iphdr.TCP
	for name, forged := range map[string][]byte{
		"the gateway's ARP request":  neighborRequest(scriptedRouter, scriptedRouterMAC),
		"the gateway's solicitation": neighborRequest(scriptedRouter6, scriptedRouterMAC),
		"packet too big":             tooBig(response),
		"DHCP":                       dhcpReply(scriptedMAC),
	} {
		c := &scriptedClients{repeats: true}
		c.dial(64, 7)
		const beforeStorm = 500 // responses
		sent := 0
		h := c.open(t, 1, func(i *Interface) { i.DHCP = true })
		countTime(h.own)
		drops := h.serve(func() bool {
			for ; c.responses > beforeStorm && len(c.ring) < 640; sent++ {
				c.ring = append(c.ring, forged)
			}
			return sent < 20_000
		})
		if shed := int(drops[bridge.DropControl]); shed < sent/10 || c.responses-beforeStorm < sent/50 {
			t.Errorf("%s: of %d frames %d are shed, beside %d responses", name, sent, shed, c.responses)
		}
	}
}

func TestOnlyUnreadBroadcastsAreShed(t *testing.T) {
	forOneAndSeveralCores(t, func(h scriptedServer) {
		subnet := netip.MustParseAddr("10.0.0.255")
		var sockets []api.Socket
		for i, e := range []*engine{h.own, h.all[len(h.all)-1]} {
			s := socketOn(t, e, api.UDP)
			ok(t, h.Host, api.Request{Kind: api.KindBind, Sock: s, Addr: netip.AddrPortFrom(netip.IPv6Unspecified(), uint16(100+i))})
			sockets = append(sockets, s)
		}
		ok(t, h.Host, api.Request{Kind: api.KindOption, Sock: sockets[0], Opt: api.ReadBuffer(4096)})
		h.receive(udpFrame(subnet, strangerPort, 100), 2*turnFrames, turnFrames)
		if h.wants(udpFrame(subnet, strangerPort, 100)) {
			t.Error("the host wants the unread broadcasts")
		}
		h.wants(udpFrame(subnet, strangerPort, 101))
		for range 2 * turnFrames {
			ok(t, h.Host, api.Request{Kind: api.KindRead, Sock: sockets[1], Bufs: [][]byte{make([]byte, 64)}})
		}
	})
}

// inFrozenTurn runs f while a core has no spare time, and while its debts are not repaid.
func inFrozenTurn(e *engine, f func(receive func(frame []byte))) {
	e.loop.Do(func() {
		spendBudget(e, overload.Ping)
		f(func(frame []byte) { e.links[0].bridge.ReceiveFrames([]hal.Frame{{Data: frame}}) })
	})
}

// countTime makes each slow packet of a core seem to take 100 µs.
func countTime(e *engine) {
	var now int64
	setPacketClock(e, func() int64 {
		now += int64(100 * time.Microsecond)
		return now
	})
}

// setPacketClock replaces the clock with which a core measures slow packets.
func setPacketClock(e *engine, now func() int64) {
	*private[func() bridge.Progress](e.links[0].bridge, "receiver.shedder.Progress") = func() bridge.Progress {
		p := e.progress()
		p.Now = now()
		return p
	}
}

func TestFragmentsOfDeliveredDatagramsAreFree(t *testing.T) {
	const firstCore, secondCore = 100, 101 // ports
	for port, wantsAll := range map[uint16]bool{firstCore: true, secondCore: true, closedPort: false} {
		h := newScriptedServer(t, 2)
		for i, e := range h.all {
			addr := netip.AddrPortFrom(netip.IPv6Unspecified(), uint16(firstCore+i))
			ok(t, h.Host, api.Request{Kind: api.KindBind, Sock: socketOn(t, e, api.UDP), Addr: addr})
		}
		datagram := udpFrame(scriptedHost6, strangerPort, port)[hal.EthernetHeaderLen+iphdr.V6Len:]
		inFrozenTurn(h.own, func(receive func([]byte)) {
			countTime(h.own)
			for id := range byte(100) {
				receive(ipFrame(scriptedHost6, iphdr.Fragment, append([]byte{iphdr.UDP, 0, 0, 1, 0, 0, 0, id}, datagram[:8]...), 0))
				receive(ipFrame(scriptedHost6, iphdr.Fragment, append([]byte{iphdr.UDP, 0, 0, 8, 0, 0, 0, id}, datagram[8:]...), 0))
			}
		})
		if shed := h.shed(); (len(shed) == 0) != wantsAll {
			t.Errorf("of the fragments for port %d, the host has shed %v", port, shed)
		}
		h.lib.Exit()
	}
}

// Each turn has a request, so only the sleeps between the turns show that the core has time to spare.
func TestSleepingCoreRegainsSpareTime(t *testing.T) {
	const sleeps, pings = 10, 500 // the pings take half as long as the sleeps
	h := newScriptedServer(t, 1)
	countTime(h.own)
	spendBudget(h.own, overload.Stray)
	h.dev.step = h.sender(udpFrame(scriptedHost, strangerPort, openPort))
	for range sleeps {
		h.Turn()
		h.Sleep(h.Now())
		h.dev.elapsed += 10 * time.Millisecond
	}
	h.receive(icmpFrame(scriptedHost, 8, 0, nil), pings, pings)
	if shed := h.shed(); len(shed) > 0 {
		t.Errorf("the host has shed %v", shed)
	}
}

func TestSlowPacketIsNotChargedForOtherConnections(t *testing.T) {
	h := newScriptedServer(t, 1)
	ln, err := h.lib.Net().Listen("tcp", ":80")
	if err != nil {
		t.Fatal(err)
	}
	defer ln.Close()
	p := h.newPeer(t, strangerPort, 80)
	p.sendSYN()
	p.send(header.TCPFlagAck)

	e := h.own
	inFrozenTurn(e, func(receive func([]byte)) {
		for range 2 { // the second segment makes an ACK due in this turn
			segment := scriptedSegment(p.fields, 100)[hal.EthernetHeaderLen+iphdr.V4Len:]
			receive(ipFrame(scriptedHost, iphdr.TCP, segment, header.TCPChecksumOffset))
			p.fields.SeqNum += 100
		}
		e.receiveDiverted()
		var ackIsPending []bool
		setPacketClock(e, func() int64 {
			ackIsPending = append(ackIsPending, e.flows.HasPendingAcks())
			return 0
		})
		receive(udpFrame(scriptedHost, strangerPort, closedPort))
		if !slices.Equal(ackIsPending, []bool{true, true}) {
			t.Errorf("before and after the slow packet, the ACK is pending: %v", ackIsPending)
		}
	})
	p.send(header.TCPFlagRst)
}

func TestCoreChargesTheFramesOfOtherCores(t *testing.T) {
	h := newScriptedServer(t, 2)
	first, second := h.all[0], h.all[1]
	inFrozenTurn(first, func(func([]byte)) {
		countTime(first)
		second.loop.Do(func() {
			frames := slices.Repeat([]hal.Frame{{Data: fragmentFrame(scriptedHost)}}, 100)
			second.links[0].bridge.ReceiveFrames(frames)
			second.steer.Flush()
		})
		first.steer.Drain(math.MaxInt)
	})
	if shed := h.shed()[bridge.DropShedFragment]; shed != 60 {
		t.Errorf("the first core has shed %d of 100 fragments, want the 60 beyond its 4 ms", shed)
	}
}
