package bridge

import (
	"encoding/binary"
	"maps"
	"net/netip"
	"slices"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// ipFrame returns a packet in a frame for the MAC address 0.
func ipFrame(from, to netip.Addr, proto uint8, payload ...[]byte) []byte {
	b := slices.Concat(make([]byte, (&ipHeaders{isIPv6: to.Is6()}).l4()), slices.Concat(payload...))
	ip := b[hal.EthernetHeaderLen:]
	binary.BigEndian.PutUint16(b[12:], uint16(gv.Protocol(from)))
	if to.Is6() {
		header.IPv6(ip).Encode(&header.IPv6Fields{
			PayloadLength: uint16(len(b) - ipv6HeadersLen), HopLimit: 64, SrcAddr: gv.Address(from), DstAddr: gv.ExactAddress(to),
		})
		header.IPv6(ip).SetNextHeader(proto)
		return b
	}
	header.IPv4(ip).Encode(&header.IPv4Fields{
		TotalLength: uint16(len(ip)), TTL: 64, Protocol: proto, SrcAddr: gv.Address(from), DstAddr: gv.Address(to),
	})
	fixIP(b)
	return b
}

// The bridge drops and counts the packets that would harm gVisor, and passes on those just short of that.
func TestHarmfulPacketsAreDroppedAndCounted(t *testing.T) {
	const igmp, fragmentHeader, noHeader, options, malformed = 2, 44, 59, 60, "rx-malformed"
	v4, v6 := netip.MustParseAddr("10.0.0.1"), netip.MustParseAddr("fd00::1")
	packet := func(a netip.Addr, proto uint8, payload ...[]byte) hal.Frame {
		return hal.Frame{Data: ipFrame(a.Next(), a, proto, payload...), Meta: hal.Meta{CsumValid: true}}
	}
	part := func(a netip.Addr, proto uint8, offset uint16, payload []byte) hal.Frame {
		return hal.Frame{Data: fragment{from: a.Next(), to: a, proto: proto, offset: offset, isLast: offset > 0}.frame(payload)}
	}
	padding := func(next uint8, size int) []byte {
		return append([]byte{next, byte(size/8 - 1)}, make([]byte, size-2)...)
	}
	udp, tinyMTU4, tinyMTU6 := []byte{5: 9, 8: 0}, []byte{3, 4, 7: 20}, []byte{2, 7: 20}
	withMeta := func(m hal.Meta) hal.Frame { return hal.Frame{Data: packet(v4, iphdr.UDP, udp).Data, Meta: m} }
	for name, c := range map[string]struct {
		frame hal.Frame
		drop  string
	}{
		"the longest headers":       {packet(v6, options, padding(iphdr.UDP, 1240), udp), ""},
		"longer headers":            {packet(v6, options, padding(iphdr.UDP, 1248), udp), malformed},
		"the same in a fragment":    {packet(v6, options, padding(fragmentHeader, 1240), []byte{iphdr.UDP, 3: 8, 15: 0}), malformed},
		"bytes after no header":     {packet(v6, noHeader, make([]byte, 1241)), malformed},
		"those bytes in a fragment": {part(v6, noHeader, 8, make([]byte, 1241)), ""},
		"those bytes in IPv4":       {packet(v4, noHeader, make([]byte, 1400)), ""},
		"the longest IPv4 packet":   {part(v4, iphdr.UDP, 65512, make([]byte, 3)), ""},
		"a longer IPv4 packet":      {part(v4, iphdr.UDP, 65512, make([]byte, 4)), malformed},
		"a fragment of IGMP":        {part(v4, igmp, 8, udp), malformed},
		"a fragmented MLD query":    {part(v6, iphdr.ICMPv6, 0, []byte{130, 7: 0}), malformed},
		"a later fragment like it":  {part(v6, iphdr.ICMPv6, 8, []byte{130, 7: 0}), ""},
		"a datagram like it":        {part(v6, iphdr.UDP, 0, []byte{130, 7: 0}), ""},
		"an experimental header":    {part(v6, 253, 0, make([]byte, 8)), malformed},
		"that protocol in IPv4":     {part(v4, 253, 0, make([]byte, 8)), ""},
		"an impossible MTU":         {packet(v4, 1, tinyMTU4), dropImpossibleMTU},
		"that ICMPv4 in IPv6":       {packet(v6, 1, tinyMTU4), ""},
		"an impossible IPv6 MTU":    {packet(v6, iphdr.ICMPv6, tinyMTU6), dropImpossibleMTU},
		"that ICMPv6 in IPv4":       {packet(v4, iphdr.ICMPv6, tinyMTU6), ""},
		"a checksum beyond the end": {withMeta(hal.Meta{NeedsCsum: true, CsumStart: 100}), malformed},
		"GSO without a size":        {withMeta(hal.Meta{NeedsCsum: true, GSO: hal.GSOUDP}), malformed},
	} {
		drops, log := map[string]uint64{}, new(packetLog)
		br := newBridge(t, Options{Dropped: func(reason string, n uint64) { drops[reason] += n }})
		br.Attach(log)
		br.SetForwarding(true, nil)
		copy(c.frame.Data, br.LinkAddress())
		br.ReceiveFrames([]hal.Frame{c.frame})
		drops[""] = uint64(len(log.got))
		if want := map[string]uint64{"": 0, c.drop: 1}; !maps.Equal(drops, want) {
			t.Errorf("%s: the packets that have passed and the drops are %v, want %v", name, drops, want)
		}
	}
}
