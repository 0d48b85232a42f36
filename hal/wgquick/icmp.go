package wgquick

import (
	"encoding/binary"
	"slices"

	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// An icmpError has the type and the code of a message in ICMP (RFC 792) and in ICMPv6 (RFC 4443).
type icmpError struct{ type4, code4, type6, code6 byte }

var (
	noRoute = icmpError{3, 0, 1, 0}
	tooBig  = icmpError{3, 4, 2, 0} // RFC 1191 and RFC 8201
)

// quoted is how many bytes of the transport header an error contains: the ports and TCP's sequence number, and enough for
// any receiver.
const quoted = 20

// packet returns the error about a frame of the host, as if the frame's destination had sent it. h has the frame's headers. mtu
// is for tooBig.
func (e icmpError) packet(about []byte, h *offload.Headers, mtu int) []byte {
	icmp := slices.Concat(make([]byte, 8), about[h.L3:min(h.L4+quoted, len(about))])
	binary.BigEndian.PutUint16(icmp[6:], uint16(mtu))
	addrs := slices.Concat(h.Dst.AsSlice(), h.Src.AsSlice())
	var ip []byte
	var sum offload.Sum
	if h.Version == 4 {
		icmp[0], icmp[1] = e.type4, e.code4
		ip = append([]byte{0: 0x45, 8: 64, 9: iphdr.ICMP, 11: 0}, addrs...)
		binary.BigEndian.PutUint16(ip[2:], uint16(len(ip)+len(icmp)))
		var header offload.Sum
		header.Add(ip)
		binary.BigEndian.PutUint16(ip[10:], ^header.Fold())
	} else {
		icmp[0], icmp[1] = e.type6, e.code6
		ip = append([]byte{0: 0x60, 6: iphdr.ICMPv6, 7: 64}, addrs...)
		binary.BigEndian.PutUint16(ip[4:], uint16(len(icmp)))
		sum.Add(addrs)
		sum.AddUint16(uint16(len(icmp)))
		sum.AddUint16(iphdr.ICMPv6)
	}
	sum.Add(icmp)
	binary.BigEndian.PutUint16(icmp[2:], ^sum.Fold())
	return slices.Concat(ip, icmp)
}
