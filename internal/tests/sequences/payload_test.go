package sequences

import (
	"bytes"
	"net/netip"
	"slices"
)

// period is the length after which pattern repeats. It divides the range of sequence numbers.
const period = 1 << 16

// pattern supplies all payload. Its bytes are random, and unlike trailers and padding never zero.
// So the program recognizes what was sent to it without knowing which packets the host accepted.
var pattern = func() []byte {
	b := randomBytes(0, period)
	for i := range b {
		b[i] = max(b[i], 1)
	}
	return bytes.Repeat(b, 3)
}()

// fill overwrites the payload of p with a part of pattern, if the program may read it. In a stream,
// the sequence number selects the part, so that overlapping segments agree. The ports and the
// addresses shift the part, so that different connections disagree.
func fill(p packet) {
	switch f := familyOf(p.dst); {
	case p.is(tcp):
		at := p.seq() + uint32(1000*p.srcPort()+300*p.dstPort()+70*lastByte(p.src)+20*lastByte(p.dst))
		if p.flags()&syn != 0 {
			at++
		}
		copy(p.payload(), pattern[at%period:])
	case p.is(udp) && !hasFormat(p.dstPort()), p.is(f.icmp) && (p.body[0] == f.echoRequest || p.body[0] == f.echoReply):
		copy(p.payload(), pattern[p.id:])
	}
}

func lastByte(a netip.Addr) int { return int(a.As16()[15]) }

// hasFormat reports whether the datagrams for a port carry DNS or DHCP instead of pattern.
func hasFormat(port int) bool {
	return port == dnsPort || port == dhcpServerPort || port == dhcpClientPort
}

// wasSent reports whether b is a part of pattern.
func wasSent(b []byte) bool { return bytes.Contains(pattern, b) }

// originals has the packets that a router has received, by source and destination. If it is nil, it
// records nothing.
type originals map[[2]netip.Addr][]original

type original struct {
	packet
	// mutable is the number of bytes that the router may change at the start of the body. It has to
	// change the transport header of a packet with offloads.
	mutable int
}

func (o originals) add(p packet, hasOffloads bool) {
	if o == nil {
		return
	}
	q := original{packet: parse(p.bytes())}
	if hasOffloads {
		q.mutable = len(q.body) - len(p.payload())
	}
	key := [2]netip.Addr{p.src, p.dst}
	o[key] = append(o[key], q)
}

// include reports whether a forwarded packet has the bytes of an original, at the same offset
// unless the original may have been segmented.
func (o originals) include(p packet) bool {
	return slices.ContainsFunc(o[[2]netip.Addr{p.src, p.dst}], func(q original) bool {
		at := p.offset() - q.offset()
		switch {
		case q.proto != p.proto || q.ttl != p.ttl+1:
			return false
		case q.mutable > 0:
			return uint16(p.id-q.id) <= maxSegments && bytes.Contains(q.body, p.body[min(q.mutable, len(p.body)):])
		}
		return at >= 0 && at <= len(q.body) && bytes.HasPrefix(q.body[at:], p.body)
	})
}
