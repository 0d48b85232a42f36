package wrap

import (
	"encoding/binary"
	"math/rand/v2"

	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// A span is a range of bytes of a packet.
type span struct{ from, to int }

// pickBit picks one of the bits of a packet that [Link] may flip, all with the same probability. It
// returns zero if there is none.
func pickBit(packet []byte, rnd *rand.Rand) int {
	spans, n := protectedBytes(packet)
	total := 0
	for _, s := range spans[:n] {
		total += s.to - s.from
	}
	if total == 0 {
		return 0
	}
	bit := rnd.IntN(total * 8)
	for _, s := range spans[:n] {
		if bit < (s.to-s.from)*8 {
			return s.from*8 + bit
		}
		bit -= (s.to - s.from) * 8
	}
	return 0
}

// mayFlip reports whether pickBit could have picked the bit.
func mayFlip(packet []byte, bit int) bool {
	spans, n := protectedBytes(packet)
	for _, s := range spans[:n] {
		if s.from*8 <= bit && bit < s.to*8 {
			return true
		}
	}
	return false
}

// protectedBytes returns the bytes in which the packet's checksums detect any single flipped bit.
// Not every byte that a checksum covers is one: the flip must not change which bytes are covered
// (version, header length, lengths, next header), nor disable the checksum (one flip may make that
// of UDP zero).
func protectedBytes(packet []byte) (spans [3]span, n int) {
	h, err := offload.Parse(packet)
	if err != nil || h.Version == 0 || h.Total == 0 || h.Total > len(packet) {
		return spans, 0
	}
	header := span{h.L3 + 1, h.L4} // IPv4: its own checksum, RFC 791
	if h.Version == 6 {
		// The addresses, by the pseudo-header (RFC 8200, section 8.1). They are protected only if a
		// transport checksum follows.
		header = span{h.L3 + 8, h.L3 + iphdr.V6Len}
	}
	spans[0] = header
	n = 1
	switch {
	case h.Fragment: // verified only after reassembly, and the other fragments are unknown
	case h.Proto == iphdr.TCP, h.Proto == iphdr.ICMP && h.Version == 4, h.Proto == iphdr.ICMPv6 && h.Version == 6:
		spans[1] = span{h.L4, h.Total}
		n = 2
	case h.Proto == iphdr.UDP:
		end := h.L4 + int(binary.BigEndian.Uint16(packet[h.L4+4:]))
		sum := binary.BigEndian.Uint16(packet[h.L4+6:])
		if sum != 0 && end >= h.Payload && end <= h.Total {
			spans[1], spans[2] = span{h.L4, h.L4 + 4}, span{h.Payload, end}
			n = 3
		}
	}
	switch {
	case h.Version == 6 && n == 1:
		return spans, 0
	case h.Version == 6 && h.L4 != h.L3+iphdr.V6Len:
		spans[0] = span{} // a routing header may replace the destination
	}
	return spans, n
}
