package gate

import (
	"encoding/binary"
	"net/netip"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

// The lengths of headers without options, and the offsets of their fields.
const (
	ipv4Len         = 20
	ipv4Fragment    = 6
	ipv4Protocol    = 9
	ipv4Source      = 12
	ipv4Destination = 16

	ipv6Len         = 40
	ipv6NextHeader  = 6
	ipv6Source      = 8
	ipv6Destination = 24

	tcpLen         = 20
	tcpSource      = 0
	tcpDestination = 2
	tcpSeq         = 4
	tcpAck         = 8
	tcpFlags       = 13
	tcpChecksum    = 16

	icmpLen = 8
)

// The flags of TCP.
const (
	flagFIN      = 0x01
	flagSYN      = 0x02
	flagRST      = 0x04
	flagACK      = 0x10
	controlFlags = flagFIN | flagSYN | flagRST | flagACK
)

var big = binary.BigEndian

// A segment holds the fields of a TCP segment that matter to the gate.
type segment struct {
	from, to netip.AddrPort
	seq, ack uint32
	flags    uint8 // only controlFlags
}

// received returns the connection of a segment that a peer has sent.
func (s segment) received() sharedaddr.Conn { return sharedaddr.Conn{Local: s.to, Peer: s.from} }

// sent returns the connection of a segment that this machine has sent.
func (s segment) sent() sharedaddr.Conn { return sharedaddr.Conn{Local: s.from, Peer: s.to} }

// A packet is an IP packet, whose payload may be truncated.
type packet struct {
	from, to netip.Addr
	protocol uint8
	payload  []byte
}

// parsePacket parses an IP header. It skips no extension header of IPv6.
func parsePacket(b []byte) (_ packet, ok bool) {
	switch {
	case len(b) >= ipv4Len && b[0]>>4 == 4:
		headerLen := 4 * int(b[0]&15)
		isLaterFragment := big.Uint16(b[ipv4Fragment:])&0x1fff != 0
		if headerLen < ipv4Len || headerLen > len(b) || isLaterFragment {
			return packet{}, false
		}
		from, to := netip.AddrFrom4([4]byte(b[ipv4Source:])), netip.AddrFrom4([4]byte(b[ipv4Destination:]))
		return packet{from, to, b[ipv4Protocol], b[headerLen:]}, true
	case len(b) >= ipv6Len && b[0]>>4 == 6:
		from, to := netip.AddrFrom16([16]byte(b[ipv6Source:])), netip.AddrFrom16([16]byte(b[ipv6Destination:]))
		return packet{from, to, b[ipv6NextHeader], b[ipv6Len:]}, true
	}
	return packet{}, false
}

// segment parses the packet's TCP header.
func (p packet) segment() (_ segment, ok bool) {
	b := p.payload
	if p.protocol != unix.IPPROTO_TCP || len(b) <= tcpFlags {
		return segment{}, false
	}
	return segment{
		from:  netip.AddrPortFrom(p.from, big.Uint16(b[tcpSource:])),
		to:    netip.AddrPortFrom(p.to, big.Uint16(b[tcpDestination:])),
		seq:   big.Uint32(b[tcpSeq:]),
		ack:   big.Uint32(b[tcpAck:]),
		flags: b[tcpFlags] & controlFlags,
	}, true
}

// quoted returns the segment that the packet quotes. The packet must be an ICMP error.
func (p packet) quoted() (_ segment, ok bool) {
	if len(p.payload) < icmpLen {
		return segment{}, false
	}
	inner, ok := parsePacket(p.payload[icmpLen:])
	if !ok {
		return segment{}, false
	}
	return inner.segment()
}

// marshal returns the segment as an IP packet. The kernel completes the checksum of an IPv4 header.
func (s segment) marshal() []byte {
	const hopLimit, dontFragment = 64, 0x40
	b := []byte{0x45, 0, 0, ipv4Len + tcpLen, 0, 0, dontFragment, 0, hopLimit, unix.IPPROTO_TCP, 0, 0}
	if s.from.Addr().Is6() {
		b = []byte{0x60, 0, 0, 0, 0, tcpLen, unix.IPPROTO_TCP, hopLimit}
	}
	addrsAt := len(b)
	b = append(b, s.from.Addr().AsSlice()...)
	b = append(b, s.to.Addr().AsSlice()...)

	tcpAt := len(b)
	b = big.AppendUint16(b, s.from.Port())
	b = big.AppendUint16(b, s.to.Port())
	b = big.AppendUint32(b, s.seq)
	b = big.AppendUint32(b, s.ack)
	b = append(b, tcpLen/4<<4, s.flags, 0, 0, 0, 0, 0, 0)

	var sum offload.Sum
	sum.AddUint16(unix.IPPROTO_TCP)
	sum.AddUint16(tcpLen)
	sum.Add(b[addrsAt:])
	big.PutUint16(b[tcpAt+tcpChecksum:], ^sum.Fold())
	return b
}
