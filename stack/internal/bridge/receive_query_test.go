package bridge

import (
	"bytes"
	"encoding/binary"
	"math"
	"slices"
	"testing"

	"github.com/ringtail-net/ringtail/hal/offload"
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// Only a query with sources changes, and its checksum stays valid.
func TestRemoveSources(t *testing.T) {
	for _, test := range []struct {
		name    string
		version uint8
		kind    byte
		size    int
		countAt int // 0 if the message must not change
	}{
		{"IGMPv3 query", 4, 0x11, 20, 10},
		{"IGMPv2 query", 4, 0x11, 8, 0},
		{"IGMPv3 report", 4, 0x22, 20, 0},
		{"empty IGMP message", 4, 0, 0, 0},
		{"MLDv2 query", 6, 130, 60, 26},
		{"MLDv1 query", 6, 130, 24, 0},
	} {
		message := append([]byte{test.kind}, bytes.Repeat([]byte{0xfe}, 60)...)[:test.size]
		want := slices.Clone(message)
		removeSources(&offload.Headers{Version: test.version}, message)
		if checksum.Checksum(message, 0) != checksum.Checksum(want, 0) {
			t.Errorf("%s: the checksum has become wrong", test.name)
		}
		if test.countAt != 0 {
			copy(want[2:4], message[2:])
			binary.BigEndian.PutUint16(want[test.countAt:], 0)
		}
		if !bytes.Equal(message, want) {
			t.Errorf("%s: %x, want %x", test.name, message, want)
		}
	}
}

// A query gets the option only if it has room, and a damaged header does not get a valid checksum.
func TestAddRouterAlert(t *testing.T) {
	for name, c := range map[string]struct {
		length int  // of the IP packet
		damage byte // is added to the TTL
		growth int
	}{
		"the longest query with room": {math.MaxUint16 - 4, 0, 4},
		"a longer query":              {math.MaxUint16 - 3, 0, 0},
		"a damaged header":            {28, 1, 0},
	} {
		query := make([]byte, c.length-header.IPv4MinimumSize)
		query[0] = byte(header.IGMPMembershipQuery)
		frame := ipFrame(addr("10.0.0.2"), addr("224.0.0.1"), uint8(header.IGMPProtocolNumber), query)
		h, _ := offload.Parse(frame)
		frame[h.L3+8] += c.damage
		v := buffer.NewViewWithData(frame)
		addRouterAlert(&h, v)
		ip := header.IPv4(v.AsSlice()[h.L3:])
		if len(ip) != c.length+c.growth || ip.IsChecksumValid() != (c.damage == 0) || !bytes.Equal(ip.Payload(), query) {
			t.Errorf("%s has %d bytes, and begins with %.28x", name, len(ip), []byte(ip))
		}
	}
}
