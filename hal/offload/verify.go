package offload

import (
	"encoding/binary"
	"fmt"
	"math/bits"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// A Verdict is the result of checking a packet's checksums.
type Verdict uint8

// The verdicts.
const (
	// Unchecked: no transport checksum was checked. The packet is not IP, a fragment, of an
	// unknown transport, a UDP datagram sent over IPv4 without checksum, an IPv6 jumbogram, or an
	// IPv6 packet with headers beyond the first frame or with a routing header that has addresses
	// left. The checksum of an IPv4 header is right.
	Unchecked Verdict = iota
	// Valid: every checksum is right, the device has verified it, or the packet has NeedsCsum.
	Valid
	// Bad: a checksum is wrong, the headers are malformed, or the packet is shorter than its IP
	// header requires. Drop it.
	Bad
)

func (v Verdict) String() string {
	switch v {
	case Unchecked:
		return "unchecked"
	case Valid:
		return "valid"
	case Bad:
		return "bad"
	}
	return fmt.Sprintf("Verdict(%d)", uint8(v))
}

// Verify checks the checksums of one packet: always that of the IPv4 header, and that of TCP, UDP
// or ICMP unless the device has verified it (CsumValid) or the packet has never been on a wire
// (NeedsCsum). Bytes after the end of the IP packet are padding and do not count. A GSO packet is
// verified as one large packet. Verify does not change the chain.
func Verify(chain []hal.Frame) Verdict {
	if len(chain) == 0 {
		return Bad
	}
	var h Headers
	switch first, err := chain[0].Data, h.Parse(chain[0].Data); {
	case err == nil:
		return h.Verify(chain)
	case err == ErrShort && len(first) >= hal.Contiguous && len(first) < hal.PacketLen(chain):
		h.routed = true // IPv6 extension headers run past the first frame, so the checksum cannot be verified either
		return h.Verify(chain)
	}
	return Bad
}

// Verify is the function [Verify] for the packet from which h was parsed without an error.
func (h *Headers) Verify(chain []hal.Frame) Verdict {
	first := chain[0].Data
	if len(first) < h.Total && hal.PacketLen(chain) < h.Total {
		return Bad
	}
	if h.Version == 4 && !isValidIPv4(first[h.L3:h.L4]) {
		return Bad
	}
	switch m := &chain[0].Meta; {
	case h.Version == 0, h.Fragment:
		return Unchecked
	case m.NeedsCsum, m.CsumValid:
		return Valid
	case h.routed, h.Total == 0:
		return Unchecked
	}
	return h.verifyTransport(chain)
}

// isValidIPv4 reports whether the checksum of an IPv4 header is right.
func isValidIPv4(ip []byte) bool {
	le := binary.LittleEndian
	s := Sum{acc: addWord(addWord(uint64(le.Uint32(ip[16:])), le.Uint64(ip)), le.Uint64(ip[8:]))}
	if len(ip) > iphdr.V4Len {
		s.Add(ip[iphdr.V4Len:])
	}
	return s.Fold() == 0xffff
}

// verifyTransport checks the transport checksum. All headers are in the first frame.
func (h *Headers) verifyTransport(chain []hal.Frame) Verdict {
	first, end := chain[0].Data, h.Total
	pseudo := true
	switch {
	case h.Proto == iphdr.TCP, h.Proto == iphdr.ICMPv6 && h.Version == 6:
	case h.Proto == iphdr.ICMP && h.Version == 4:
		pseudo = false
	case h.Proto == iphdr.UDP:
		if binary.BigEndian.Uint16(first[h.L4+6:]) == 0 { // the sender computed none
			if h.Version == 6 {
				return Bad // RFC 8200, section 8.1
			}
			return Unchecked
		}
		end = h.L4 + int(binary.BigEndian.Uint16(first[h.L4+4:]))
	default:
		return Unchecked
	}
	var s Sum
	if pseudo {
		h.addPseudo(&s, first, end-h.L4)
	}
	if end <= len(first) {
		s.Add(first[h.L4:end])
	} else {
		addRange(&s, chain, h.L4, end)
	}
	if s.Fold() != 0xffff {
		return Bad
	}
	return Valid
}

// addPseudo adds the pseudo-header of RFC 9293, section 3.1 (IPv4), or RFC 8200,
// section 8.1 (IPv6), for size bytes of transport. s has an even number of bytes.
func (h *Headers) addPseudo(s *Sum, first []byte, size int) {
	if h.Version == 4 {
		s.acc = addWord(s.acc, binary.LittleEndian.Uint64(first[h.L3+12:]))
	} else {
		s.Add(first[h.L3+8 : h.L3+40])
	}
	s.acc = addWord(s.acc, uint64(bits.ReverseBytes32(uint32(h.Proto)<<16|uint32(uint16(size))))) // the IP header has 16 bits for it, too
}

// addRange adds the bytes of a chain from offset from, which is in the first
// frame, up to offset to.
func addRange(s *Sum, chain []hal.Frame, from, to int) {
	for i := range chain {
		d := chain[i].Data
		if to <= len(d) {
			s.Add(d[from:to])
			return
		}
		s.Add(d[from:])
		from, to = 0, to-len(d)
	}
}

// Partial reports whether a TCP or UDP checksum is partial, and returns the metadata that describe
// it. first is the data of a chain's first frame. The sender has left such a checksum to a network
// card, and there was none, so the field holds the sum of the pseudo-header and nothing else. A veth
// pair carries these packets unchanged. The kernel marks them for its own stack, in metadata that
// some devices do not get.
//
// One in 65536 packets with a complete checksum looks the same.
func Partial(first []byte) (hal.Meta, bool) {
	h, err := Parse(first)
	if err != nil || h.Fragment || h.Total == 0 || h.Proto != iphdr.TCP && h.Proto != iphdr.UDP {
		return hal.Meta{}, false
	}
	at := tcpCsum
	if h.Proto == iphdr.UDP {
		at = udpCsum
	}
	var s Sum
	h.addPseudo(&s, first, h.Total-h.L4)
	if s.Fold() != binary.BigEndian.Uint16(first[h.L4+at:]) {
		return hal.Meta{}, false
	}
	return hal.Meta{NeedsCsum: true, CsumStart: uint16(h.L4), CsumOffset: uint16(at)}, true
}

// Complete finishes the checksum of a packet in place if its metadata has NeedsCsum, and clears
// that flag. Otherwise it does nothing. Use it if the packet is not copied anyway; a [Cutter]
// finishes the checksum during a copy. Complete returns ErrMeta for a GSO packet and for a checksum
// outside of the first frame. The packet is then unchanged.
func Complete(chain []hal.Frame) error {
	if len(chain) == 0 || !chain[0].Meta.NeedsCsum {
		return nil
	}
	m, first := &chain[0].Meta, chain[0].Data
	if m.GSO != hal.GSONone {
		return errUncut
	}
	field := int(m.CsumStart) + int(m.CsumOffset)
	if field+2 > len(first) {
		return errCsumRange
	}
	var s Sum
	addRange(&s, chain, int(m.CsumStart), hal.PacketLen(chain))
	putCsum(first[field:], s, m.CsumOffset == udpCsum)
	m.NeedsCsum, m.CsumStart, m.CsumOffset = false, 0, 0
	return nil
}

// Offsets of the checksum in the transport header.
const (
	tcpCsum = 16
	udpCsum = 6
)

// putCsum writes the checksum for a sum. In UDP, 0 means that there is no checksum, so it is
// replaced by 0xffff, the other zero of one's complement (RFC 768).
func putCsum(b []byte, s Sum, udp bool) {
	v := ^s.Fold()
	if udp && v == 0 {
		v = 0xffff
	}
	binary.BigEndian.PutUint16(b, v)
}
