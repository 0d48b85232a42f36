package iplayer

import (
	"math"

	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// checkReassembled reports whether a received packet may go to a transport protocol. It drops and
// counts an IPv4 packet that reassembly has made too long for its length field, because gVisor
// panics when it replies to such an echo request. It also corrects the header's checksum, which an
// ICMP error would quote.
//
// Upstream cause (network/ipv4/ipv4.go): Reassembly limits the length of the payload, and not of the
// packet. It changes the length and fragment fields of the header, but does not update the checksum.
// Proposed fix: Include the first fragment's header in the limit, as upstream does since
// v0.0.0-20261203234649-79e94b173005, and recompute the checksum.
func (d *transportDispatcher) checkReassembled(pkt *stack.PacketBuffer) (ok bool) {
	if pkt.NetworkProtocolNumber != header.IPv4ProtocolNumber {
		return true
	}
	ip := header.IPv4(pkt.NetworkHeader().Slice())
	if len(ip)+len(pkt.TransportHeader().Slice())+pkt.Data().Size() > math.MaxUint16 {
		d.stack.Stats().IP.MalformedPacketsReceived.Increment()
		return false
	}
	if !pkt.RXChecksumValidated { // the bridge has verified all packets except fragments
		ip.SetChecksum(0)
		ip.SetChecksum(^ip.CalculateChecksum())
	}
	return true
}
