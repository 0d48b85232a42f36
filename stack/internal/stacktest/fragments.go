package stacktest

import (
	"cmp"
	"net/netip"
	"slices"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// An IPv4 is a packet that may be longer than its header can express.
type IPv4 struct {
	From, To netip.Addr
	Protocol uint8
	ID       uint16
	TTL      uint8  // 0 means 64
	Options  []byte // only the first fragment has them; their length is a multiple of 4
	Payload  []byte
}

// Fragments returns the fragments of the packet, each with up to size bytes of its payload. size is
// a multiple of 8.
func (p IPv4) Fragments(size int) (fragments [][]byte) {
	options := p.Options
	for offset := 0; offset < len(p.Payload); offset += size {
		end := min(offset+size, len(p.Payload))
		f := header.IPv4(slices.Concat(make([]byte, header.IPv4MinimumSize), options, p.Payload[offset:end]))
		fields := header.IPv4Fields{
			TotalLength: uint16(len(f)), ID: p.ID, FragmentOffset: uint16(offset), TTL: cmp.Or(p.TTL, 64), Protocol: p.Protocol,
			SrcAddr: tcpip.AddrFrom4(p.From.As4()), DstAddr: tcpip.AddrFrom4(p.To.As4()),
		}
		if end < len(p.Payload) {
			fields.Flags = header.IPv4FlagMoreFragments
		}
		f.Encode(&fields)
		f.SetHeaderLength(uint8(header.IPv4MinimumSize + len(options)))
		f.SetChecksum(^f.CalculateChecksum())
		fragments = append(fragments, f)
		options = nil
	}
	return fragments
}

// EchoRequest4 returns an ICMPv4 echo request of size bytes, including its header.
func EchoRequest4(size int) []byte {
	echo := make(header.ICMPv4, size)
	echo.SetType(header.ICMPv4Echo)
	echo.SetChecksum(header.ICMPv4Checksum(echo, 0))
	return echo
}
