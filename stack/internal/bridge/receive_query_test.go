package bridge

import (
	"bytes"
	"encoding/binary"
	"slices"
	"testing"

	"github.com/ringtail-net/ringtail/hal/offload"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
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
