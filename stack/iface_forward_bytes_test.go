package stack

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/loopback"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// A testRouter is a host that forwards packets back to the link from which they came.
type testRouter struct {
	*world
	frames    *randomFrames
	from, to  netip.Addr
	forwarded [][]byte // the frames
}

// newTestRouter returns a router that receives frames of up to 1,500 bytes, and sends with an MTU.
func newTestRouter(t *testing.T, cfg Config, family string, mtu int) *testRouter {
	r := &testRouter{world: newWorldOn(t, 1, loopback.Config{}), from: netip.MustParseAddr("10.9.0.1"), to: netip.MustParseAddr("10.0.0.2")}
	if family == "IPv6" {
		r.from, r.to = netip.MustParseAddr("fd09::1"), netip.MustParseAddr("fd00::2")
	}
	cfg.Forward = true
	cfg.NoAddressCheck = true
	r.open(cfg, Interface{
		MTU:       mtu,
		Addrs:     []netip.Prefix{netip.MustParsePrefix("10.0.0.1/24"), netip.MustParsePrefix("fd00::1/64")},
		Neighbors: []Neighbor{{Addr: r.to, MAC: hal.MAC{2, 0, 0, 0, 0, 0x77}}},
	})
	r.frames = newFrames(1, r.mac())
	r.frames.noFaults = true
	r.stations = append(r.stations, func(frame []byte) {
		if h, _ := offload.Parse(frame); h.Src == r.from {
			r.forwarded = append(r.forwarded, frame)
		}
	})
	return r
}

// forward sends a packet or a fragment to the router, and returns its frame.
func (r *testRouter) forward(protocol uint8, body []byte, offset int, more bool) []byte {
	frame := r.frames.packet(r.from, r.to, protocol, body, offset, more, 0)
	r.send(frame)
	r.settle()
	return frame
}

func TestRouterDropsLongHeaders(t *testing.T) {
	const noNextHeader, sctp = 59, 132
	for _, test := range []struct {
		protocol  uint8
		body      []byte
		forwarded int
	}{
		{destinationOptions, padding(sctp, 1240), 1},
		{destinationOptions, padding(sctp, 1248), 0},
		{noNextHeader, make([]byte, 1240), 1},
		{noNextHeader, make([]byte, 1241), 0},
	} {
		r := newTestRouter(t, Config{}, "IPv6", 1500)
		r.forward(test.protocol, test.body, 0, false)
		drops := int(r.drops("rx-malformed"))
		if len(r.forwarded) != test.forwarded || drops != 1-test.forwarded {
			t.Errorf("header %d of %d bytes: %d forwarded, %d dropped", test.protocol, len(test.body), len(r.forwarded), drops)
		}
	}
}

// A packet with a TTL of 1 ends at the router, which is how traceroute finds the router.
func TestRouterExpiresTheLastHop(t *testing.T) {
	for ttl, wantForwarded := range map[uint8]int{1: 0, 2: 1} {
		r := newTestRouter(t, Config{Routes: []Route{{To: netip.MustParsePrefix("0.0.0.0/0"), Via: netip.MustParseAddr("10.0.0.2")}}}, "IPv4", 1500)
		expired := 0
		r.stations = append(r.stations, func(frame []byte) {
			if h, _ := offload.Parse(frame); h.Dst == r.from && h.ICMPType == uint8(header.ICMPv4TimeExceeded) {
				expired++
			}
		})
		frame := r.frames.packet(r.from, r.to, 17, r.datagram(96), 0, false, 0)
		ip := header.IPv4(frame[hal.EthernetHeaderLen:])
		ip.SetTTL(ttl)
		ip.SetChecksum(0)
		ip.SetChecksum(^ip.CalculateChecksum())
		r.send(frame)
		r.settle()
		if len(r.forwarded) != wantForwarded || expired != 1-wantForwarded {
			t.Errorf("TTL %d: %d packets forwarded, %d reported as expired", ttl, len(r.forwarded), expired)
		}
	}
}

// datagram returns a UDP datagram of size bytes from the router's client.
func (r *testRouter) datagram(size int) []byte {
	udp := header.UDP(bytes.Repeat([]byte{0x55}, size))
	udp.Encode(&header.UDPFields{SrcPort: 9, DstPort: 9, Length: uint16(size)})
	putSum(udp, size, 6, 17, r.from, r.to)
	return udp
}

// A router changes only the TTL of a packet, also if the program has used its gVisor stack.
func TestRouterKeepsThePayload(t *testing.T) {
	for _, family := range families {
		for _, isInspected := range []bool{false, true} {
			r := newTestRouter(t, Config{}, family, 1500)
			if isInspected {
				r.h.own.withStack(func(*stack.Stack) {})
			}
			datagram := r.datagram(96)
			sent := map[string]func() []byte{
				"a datagram":          func() []byte { return r.forward(17, datagram, 0, false) },
				"a first fragment":    func() []byte { return r.forward(17, datagram[:48], 0, true) },
				"a last fragment":     func() []byte { return r.forward(17, datagram[48:], 48, false) },
				"a fragment of TCP":   func() []byte { return r.forward(6, datagram[48:], 48, false) },
				"bytes after the UDP": func() []byte { return r.forward(17, slices.Concat(datagram, []byte("surplus")), 0, false) },
			}
			if family == "IPv6" {
				sent["an extension header"] = func() []byte { return r.forward(destinationOptions, append(padding(17, 8), datagram...), 0, false) }
			} else {
				sent["no checksum"] = func() []byte { return r.forward(17, slices.Concat(datagram[:6], []byte{0, 0}, datagram[8:]), 0, false) }
				sent["an ICMP error without an MTU"] = func() []byte {
					icmp := slices.Concat([]byte{3, 4, 0, 0, 0, 0, 0, 0}, udp4(netip.AddrPortFrom(r.to, 9), netip.AddrPortFrom(r.from, 9), make([]byte, 1400))[:28])
					putSum(icmp, len(icmp), 2, 1, r.from, r.to)
					return r.forward(1, icmp, 0, false)
				}
			}
			for name, send := range sent {
				r.forwarded = nil
				want := withLowerTTL(send()[hal.EthernetHeaderLen:])
				if len(r.forwarded) != 1 || !bytes.Equal(r.forwarded[0][hal.EthernetHeaderLen:], want) {
					t.Errorf("%s, inspected %v, %s: forwarded %x, want %x", family, isInspected, name, r.forwarded, want)
				}
			}
		}
	}
}

// withLowerTTL decrements the TTL of an IP packet in place.
func withLowerTTL(packet []byte) []byte {
	if header.IPVersion(packet) == header.IPv6Version {
		header.IPv6(packet).SetHopLimit(header.IPv6(packet).HopLimit() - 1)
		return packet
	}
	ip := header.IPv4(packet)
	ip.SetTTL(ip.TTL() - 1)
	ip.SetChecksum(0)
	ip.SetChecksum(^ip.CalculateChecksum())
	return packet
}

// The fragments that a router makes of fragments keep their ID, and add up to the datagram.
func TestRouterSplitsFragments(t *testing.T) {
	r := newTestRouter(t, Config{}, "IPv4", 1280)
	datagram := r.datagram(3000)
	for _, fragment := range (stacktest.IPv4{From: r.from, To: r.to, Protocol: 17, Payload: datagram}).Fragments(1480) {
		r.send(ether(r.mac(), hal.MAC{2}, 0x0800, fragment))
	}
	r.settle()
	var payload []byte
	var got []string
	for _, frame := range r.forwarded {
		ip := header.IPv4(frame[hal.EthernetHeaderLen:])
		payload = append(payload, ip.Payload()...)
		got = append(got, fmt.Sprint(ip.ID(), ip.FragmentOffset(), ip.More(), ip.IsChecksumValid()))
	}
	want := []string{"0 0 true true", "0 1256 true true", "0 1480 true true", "0 2736 true true", "0 2960 false true"}
	if !slices.Equal(got, want) || !bytes.Equal(payload, datagram) {
		t.Errorf("IDs, offsets, flags and checksums: %q; the payload is unchanged: %v", got, bytes.Equal(payload, datagram))
	}
}

// gVisor would take a datagram with surplus bytes for short enough.
func TestRouterRefusesLongSurplus(t *testing.T) {
	r := newTestRouter(t, Config{}, "IPv6", 1280)
	r.forward(17, append(r.datagram(96), make([]byte, 1300)...), 0, false)
	if s := r.h.Stats().IP; len(r.forwarded) != 0 || s.NotForwarded != 1 {
		t.Errorf("%d packets forwarded; %+v", len(r.forwarded), s)
	}
}

// A router completes a partial checksum. Its sender may have placed it in an extension header.
func TestRouterChecksHeadersAfterTheChecksum(t *testing.T) {
	const l4 = hal.EthernetHeaderLen + header.IPv6MinimumSize
	send := func(r *testRouter, protocol uint8, body []byte, offset uint16) {
		packet := r.frames.packet(r.from, r.to, protocol, body, 0, false, 0)
		var frames [1]hal.Frame
		r.tx.Alloc(frames[:], len(packet))
		copy(frames[0].Data, packet)
		frames[0].Meta = hal.Meta{NeedsCsum: true, CsumStart: l4, CsumOffset: offset}
		r.tx.Tx(frames[:])
		r.tx.Flush()
		r.settle()
	}
	r := newTestRouter(t, Config{}, "IPv6", 1500)
	want := r.datagram(96)
	partial := header.UDP(slices.Clone(want))
	partial.SetChecksum(sum(17+96, slices.Concat(r.from.AsSlice(), r.to.AsSlice())))
	send(r, 17, partial, 6)

	const sctp, longHeader = 132, 132<<8 | 170 // the next header, and a length of 1,368 bytes
	body := append(padding(sctp, 8), make([]byte, 1400)...)
	binary.BigEndian.PutUint16(body[8:], sum(^uint16(longHeader), []byte{^byte(sctp), 0xff}))
	send(r, destinationOptions, body, 0)
	if len(r.forwarded) != 1 || !bytes.Equal(r.forwarded[0][l4:], want) || r.drops("rx-malformed") != 1 {
		t.Errorf("forwarded %x, and dropped %d", r.forwarded, r.drops("rx-malformed"))
	}
}
