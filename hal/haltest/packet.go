package haltest

import (
	"bytes"
	"encoding/binary"
	"net/netip"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// The addresses of the two hosts of the tests. They are for benchmarks (RFC 2544) and unique local (RFC 4193), so no other
// station on the link has them.
var (
	dev4, far4 = netip.MustParseAddr("198.18.99.2"), netip.MustParseAddr("198.18.99.1")
	dev6, far6 = netip.MustParseAddr("fd99:686c::2"), netip.MustParseAddr("fd99:686c::1")
	farMAC     = hal.MAC{2, 0x68, 0x61, 0x6c, 0, 1}
)

const (
	udpLen, tcpLen = 8, 20

	// minPacket is the shortest packet of numbered: headers, the number of the case and that of the packet.
	minPacket = hal.EthernetHeaderLen + iphdr.V4Len + udpLen + 16
)

// direction has the source and destination addresses of a test packet.
type direction struct {
	src, dst   hal.MAC
	src4, dst4 netip.Addr
	src6, dst6 netip.Addr
}

func (l *lab) toFar() direction {
	return direction{l.info.MAC, farMAC, dev4, far4, dev6, far6}
}

func (l *lab) toDev() direction {
	return direction{farMAC, l.info.MAC, far4, dev4, far6, dev6}
}

// numbered returns packet seq of a UDP conversation. It has size bytes from the Ethernet header on. All bytes follow from the arguments
// and the case, so that the receiver detects every changed bit.
func (l *lab) numbered(d direction, port uint16, seq, size int) []byte {
	payload := make([]byte, size-(minPacket-16))
	binary.BigEndian.PutUint64(payload, l.id)
	binary.BigEndian.PutUint64(payload[8:], uint64(seq))
	for i := 16; i < len(payload); i++ {
		payload[i] = byte(i*7 + seq)
	}
	p := ip4(d, iphdr.UDP, udpHeader(port, len(payload)), payload)
	putChecksum(p, hal.EthernetHeaderLen+iphdr.V4Len, 6, pseudo(d.src4, d.dst4, iphdr.UDP, udpLen+len(payload)))
	return p
}

// seqOf returns the number of a packet that numbered made for this case. For other packets ok is false. A changed packet fails
// the test.
func (l *lab) seqOf(d direction, port uint16, data []byte, m hal.Meta) (seq int, ok bool) {
	const at = minPacket - 16
	if len(data) < minPacket || binary.BigEndian.Uint64(data[at:]) != l.id ||
		binary.BigEndian.Uint16(data[hal.EthernetHeaderLen+iphdr.V4Len+2:]) != port {
		return 0, false
	}
	seq = int(binary.BigEndian.Uint64(data[at+8:]))
	want := l.numbered(d, port, seq, len(data))
	if m.NeedsCsum { // a partial checksum, which is valid as it is
		const csum = hal.EthernetHeaderLen + iphdr.V4Len + 6
		copy(want[csum:csum+2], data[csum:])
	}
	if !bytes.Equal(want, data) {
		l.Errorf("packet %d of %d bytes was changed on its way", seq, len(data))
	}
	return seq, true
}

func ether(d direction, typ uint16) []byte {
	p := append(d.dst[:], d.src[:]...)
	return binary.BigEndian.AppendUint16(p, typ)
}

// ip4 returns a packet with Ethernet and IPv4 (RFC 791) headers.
func ip4(d direction, proto byte, l4, payload []byte) []byte {
	p := ether(d, 0x0800)
	h := make([]byte, iphdr.V4Len)
	h[0], h[8], h[9] = 0x45, 64, proto
	binary.BigEndian.PutUint16(h[2:], uint16(iphdr.V4Len+len(l4)+len(payload)))
	copy(h[12:], d.src4.AsSlice())
	copy(h[16:], d.dst4.AsSlice())
	binary.BigEndian.PutUint16(h[10:], ^fold(sum(0, h)))
	return append(append(append(p, h...), l4...), payload...)
}

// ip6 is ip4 for IPv6 (RFC 8200).
func ip6(d direction, proto byte, l4, payload []byte) []byte {
	p := ether(d, 0x86dd)
	h := make([]byte, iphdr.V6Len)
	h[0], h[6], h[7] = 0x60, proto, 64
	binary.BigEndian.PutUint16(h[4:], uint16(len(l4)+len(payload)))
	copy(h[8:], d.src6.AsSlice())
	copy(h[24:], d.dst6.AsSlice())
	return append(append(append(p, h...), l4...), payload...)
}

func udpHeader(port uint16, payload int) []byte {
	h := make([]byte, udpLen)
	binary.BigEndian.PutUint16(h, 9) // the discard port, for any answers
	binary.BigEndian.PutUint16(h[2:], port)
	binary.BigEndian.PutUint16(h[4:], uint16(udpLen+payload))
	return h
}

func tcpHeader(port uint16, seq uint32) []byte {
	h := make([]byte, tcpLen)
	binary.BigEndian.PutUint16(h, 9)
	binary.BigEndian.PutUint16(h[2:], port)
	binary.BigEndian.PutUint32(h[4:], seq)
	h[12], h[13] = tcpLen/4<<4, 0x10                // ACK
	binary.BigEndian.PutUint16(h[14:], uint16(512)) // window
	return h
}

func pseudo(src, dst netip.Addr, proto byte, length int) uint32 {
	s := sum(0, src.AsSlice())
	s = sum(s, dst.AsSlice())
	return s + uint32(proto) + uint32(length)
}

func putChecksum(p []byte, l4, at int, pseudo uint32) {
	c := ^fold(sum(pseudo, p[l4:]))
	if c == 0 {
		c = 0xffff // in UDP zero means no checksum (RFC 768); for TCP both values are the same
	}
	binary.BigEndian.PutUint16(p[l4+at:], c)
}

// sum adds up 16-bit words (RFC 1071).
func sum(s uint32, b []byte) uint32 {
	for ; len(b) >= 2; b = b[2:] {
		s += uint32(binary.BigEndian.Uint16(b))
		s = s&0xffff + s>>16
	}
	if len(b) == 1 {
		s += uint32(b[0]) << 8
	}
	return s
}

func fold(s uint32) uint16 {
	for s > 0xffff {
		s = s&0xffff + s>>16
	}
	return uint16(s)
}
