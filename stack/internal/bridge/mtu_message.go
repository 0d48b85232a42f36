package bridge

import (
	"encoding/binary"

	"github.com/ringtail-net/ringtail/hal/offload"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// reportsImpossibleMTU reports whether a packet is an ICMP message with a path MTU that no path can
// have: below 68 bytes for IPv4 (RFC 791), or below 1280 for IPv6 (RFC 8201, section 4, requires
// ignoring such a message). gVisor accepts the message, and then sends one byte of TCP payload in
// each segment. To forge the message, an attacker needs only the addresses and ports of the
// connection.
//
// If the message is fragmented, checking the first fragment is enough: every fragment except the
// last has at least 8 bytes, and gVisor drops overlapping fragments.
//
// Upstream cause: HandleError (endpoint.go) accepts any smaller MTU, and updateMaxPayloadSize
// guarantees a payload of only one byte. For an MTU below 1280, calculateNetworkMTU (network/ipv6)
// returns 0. Proposed fix: Ignore MTUs below 68 for IPv4 and 1280 for IPv6 (RFC 791, RFC 8201),
// enforce a lower bound like Linux's min_pmtu, and check the quoted sequence number (RFC 5927,
// section 4.1).
func reportsImpossibleMTU(h *offload.Headers, first []byte) bool {
	proto, at, ok := upperLayer(h, first)
	if !ok || len(first) < at+8 {
		return false
	}
	icmp := first[at:]
	switch {
	case h.Version == 4 && proto == uint8(header.ICMPv4ProtocolNumber):
		mtu := binary.BigEndian.Uint16(icmp[6:])
		return isFragmentationNeeded(icmp) && mtu < MinMTU && (mtu != 0 || plateau(h, first) == 0)
	case h.Version == 6 && proto == uint8(header.ICMPv6ProtocolNumber):
		return icmp[0] == uint8(header.ICMPv6PacketTooBig) && binary.BigEndian.Uint32(icmp[4:]) < header.IPv6MinimumMTU
	}
	return false
}

// isFragmentationNeeded reports whether an ICMPv4 header is a "fragmentation needed" message.
func isFragmentationNeeded(icmp header.ICMPv4) bool {
	return icmp.Type() == header.ICMPv4DstUnreachable && icmp.Code() == header.ICMPv4FragmentationNeeded
}

// plateaus are the MTUs of common links (RFC 1191, section 7.1).
var plateaus = [...]uint16{32000, 17914, 8166, 4352, 2002, 1492, 1006, 508, 296, 68}

// plateau returns the MTU to assume for a "fragmentation needed" message without an MTU, which old
// routers send: the next plateau below the length of the quoted packet (RFC 1191, section 5). It
// returns 0 for all other packets, and if there is no such plateau.
func plateau(h *offload.Headers, first []byte) uint16 {
	quoted := h.L4 + header.ICMPv4MinimumSize
	isICMPv4 := h.Version == 4 && h.Proto == uint8(header.ICMPv4ProtocolNumber)
	if !isICMPv4 || h.Fragment || len(first) < quoted+header.IPv4MinimumSize {
		return 0
	}
	icmp := header.ICMPv4(first[h.L4:])
	if !isFragmentationNeeded(icmp) || icmp.MTU() != 0 {
		return 0
	}
	for _, p := range plateaus {
		if p < header.IPv4(first[quoted:]).TotalLength() {
			return p
		}
	}
	return 0
}

// assumeMTU writes the plateau into a "fragmentation needed" message without an MTU, because gVisor
// would ignore the message otherwise. It leaves all other packets unchanged.
func assumeMTU(h *offload.Headers, packet []byte) {
	if p := plateau(h, packet); p != 0 {
		icmp := header.ICMPv4(packet[h.L4:])
		binary.BigEndian.PutUint16(icmp[6:], p)
		icmp.SetChecksum(^checksum.Combine(^icmp.Checksum(), p))
	}
}

// upperLayer returns the protocol of a packet's payload and the offset of its header. ok is false
// if the header is in another fragment.
func upperLayer(h *offload.Headers, first []byte) (proto uint8, at int, ok bool) {
	switch {
	case !h.Fragment:
		return h.Proto, h.L4, true
	case h.Version == 4:
		return h.Proto, h.L4, binary.BigEndian.Uint16(first[h.L3+6:])&0x1fff == 0
	case binary.BigEndian.Uint16(first[h.L4-6:])&^7 != 0:
		return 0, 0, false
	}
	// Extension headers may follow a fragment header.
	proto, at = h.Proto, h.L4
	for isExtension(proto) && len(first) >= at+8 {
		proto, at = first[at], at+8+8*int(first[at+1])
	}
	return proto, at, true
}

// isExtension reports whether a protocol number is that of an IPv6 extension header.
func isExtension(proto uint8) bool {
	switch header.IPv6ExtensionHeaderIdentifier(proto) {
	case header.IPv6HopByHopOptionsExtHdrIdentifier,
		header.IPv6RoutingExtHdrIdentifier,
		header.IPv6DestinationOptionsExtHdrIdentifier:
		return true
	}
	return false
}

// isFragmentWithoutAllHeaders reports whether a packet is the first fragment of an IPv6 packet and
// has an incomplete header chain. That is so if an extension header or the first 8 bytes of the
// upper-layer header are missing, or if the chain has a second fragment header or an experimental
// header. Such packets exist only to evade filters, and RFC 7112 requires dropping them.
func isFragmentWithoutAllHeaders(h *offload.Headers, first []byte) bool {
	if !h.Fragment || h.Version != 6 {
		return false
	}
	proto, at, ok := upperLayer(h, first)
	if !ok {
		return false
	}
	isForbidden := proto == uint8(header.IPv6FragmentExtHdrIdentifier) ||
		proto == uint8(header.IPv6ExperimentExtHdrIdentifier)
	return isExtension(proto) || isForbidden || at+8 > min(h.Total, len(first))
}
