package bridge

import (
	"encoding/binary"
	"math"

	"github.com/ringtail-net/ringtail/hal/offload"
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// gVisor records all sources of an IGMPv3 or MLDv2 query until its report is due, which may be hours
// later. It never reads them: a host has no source filters, and reports the whole group. So the bridge
// removes the sources. RFC 3376, section 9.1, and RFC 3810, section 10.1, allow a host to record only
// some.
//
// Upstream cause (network/internal/ip/generic_multicast_protocol.go): queriedIncludeSources has no
// limit. Proposed fix: Remove that map.

// isFragmentedQuery reports whether a fragment is a part of an IGMP message, or begins an MLD query.
// removeSources would miss such a query. A real query fits the MTU (RFC 3376, section 4.1.8; RFC 3810,
// section 5.1.10).
func isFragmentedQuery(h *offload.Headers, first []byte) bool {
	if h.Version == 4 {
		return h.Proto == uint8(header.IGMPProtocolNumber)
	}
	proto, at, ok := upperLayer(h, first)
	isICMP := ok && proto == uint8(header.ICMPv6ProtocolNumber) && at < len(first)
	return isICMP && header.ICMPv6(first[at:]).Type() == header.ICMPv6MulticastListenerQuery
}

// mayBeQuery reports whether a packet is an IGMP message or an MLD query.
func mayBeQuery(h *offload.Headers) bool {
	if h.Version == 4 {
		return h.Proto == uint8(header.IGMPProtocolNumber)
	}
	return h.ICMPType == uint8(header.ICMPv6MulticastListenerQuery)
}

// removeSources sets the number of sources of a query to zero. It leaves the other messages of
// mayBeQuery unchanged.
func removeSources(h *offload.Headers, packet []byte) {
	message := packet[h.L4:]
	size := header.ICMPv6HeaderSize + header.MLDv2QueryMinimumSize
	if h.Version == 4 {
		size = header.IGMPv3QueryMinimumSize
	}
	if len(message) < size || h.Version == 4 && header.IGMP(message).Type() != header.IGMPMembershipQuery {
		return
	}
	// In both protocols, the checksum follows the first two bytes, and the count precedes the sources.
	sum, count := message[2:4], message[size-2:size]
	checksum.Put(sum, checksum.Combine(binary.BigEndian.Uint16(sum), binary.BigEndian.Uint16(count)))
	clear(count)
}

// addRouterAlert inserts the Router Alert option (RFC 2113) into an IGMP query that has no IP
// options, and updates h. IGMPv1 is older than that option, and some switches omit it in later
// versions too. Linux answers all these queries. Other messages of mayBeQuery stay unchanged.
//
// Upstream cause (network/ipv4/igmp.go): isPacketValidLocked requires the option in every message.
// Proposed fix: Do not require it in queries.
func addRouterAlert(h *offload.Headers, v *buffer.View) {
	option := []byte{byte(header.IPv4OptionRouterAlertType), header.IPv4OptionRouterAlertLength, 0, 0}
	ip := header.IPv4(v.AsSlice()[h.L3:])
	message := header.IGMP(v.AsSlice()[h.L4:])
	isQuery := h.Version == 4 && len(message) > 0 && message.Type() == header.IGMPMembershipQuery
	hasRoom := len(ip)+len(option) <= math.MaxUint16
	if !isQuery || !hasBasicHeaders(h) || !hasRoom || !ip.IsChecksumValid() {
		return
	}
	rest := append(option, message...)
	v.CapLength(h.L4)
	v.Write(rest)
	h.L4 += len(option)
	h.Payload += len(option)
	h.Total += len(option)

	ip = v.AsSlice()[h.L3:] // Write may have moved the packet
	ip.SetHeaderLength(uint8(h.L4 - h.L3))
	ip.SetTotalLength(uint16(len(ip)))
	ip.SetChecksum(0)
	ip.SetChecksum(^ip.CalculateChecksum())
}
