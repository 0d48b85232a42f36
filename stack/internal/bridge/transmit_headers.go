package bridge

import (
	"encoding/binary"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// ipHeaders is a template of the Ethernet and IP headers of packets that bypass gVisor's IP layer.
// IPv4 headers have "don't fragment" set.
type ipHeaders struct {
	bytes     [hal.EthernetHeaderLen + header.IPv6MinimumSize]byte
	ipSum     uint16 // the sum of the IPv4 header, without its length and its type of service
	l4        int    // the length of both headers, which is the offset of the transport header
	pseudoSum offload.Sum
}

// isResolved reports whether a route goes through a device, and the MAC address of its next hop is
// known. If the neighbour entry is stale, the call makes gVisor begin to probe it.
func isResolved(r *stack.Route) bool { return r.IsResolutionRequired() && r.ResolvedFields(nil) == nil }

// build fills the template from a resolved route.
func (h *ipHeaders) build(r *stack.Route, br *Bridge, protocol tcpip.TransportProtocolNumber, ttl uint8) {
	*h = ipHeaders{}
	b := h.bytes[:]
	r.ResolvedFields(func(r stack.ResolvedFieldsResult) { copy(b, r.RouteInfo.RemoteLinkAddress) })
	copy(b[6:], br.LinkAddress())
	binary.BigEndian.PutUint16(b[12:], uint16(r.NetProto()))
	ip := b[hal.EthernetHeaderLen:]
	if r.NetProto() == header.IPv4ProtocolNumber {
		h.l4 = hal.EthernetHeaderLen + header.IPv4MinimumSize
		header.IPv4(ip).Encode(&header.IPv4Fields{
			TTL: ttl, Protocol: uint8(protocol), Flags: header.IPv4FlagDontFragment, SrcAddr: r.LocalAddress(),
		})
	} else {
		h.l4 = hal.EthernetHeaderLen + header.IPv6MinimumSize
		header.IPv6(ip).Encode(&header.IPv6Fields{TransportProtocol: protocol, HopLimit: ttl, SrcAddr: r.LocalAddress()})
	}
	h.setDestination(r.RemoteAddress(), protocol)
}

// setDestination changes the IP destination of the template.
func (h *ipHeaders) setDestination(to tcpip.Address, protocol tcpip.TransportProtocolNumber) {
	n := to.Len()
	copy(h.bytes[h.l4-n:], to.AsSlice()) // both headers end with source and destination
	if n == header.IPv4AddressSize {
		h.ipSum = header.IPv4(h.bytes[hal.EthernetHeaderLen:]).CalculateChecksum()
	}
	h.pseudoSum = offload.Sum{}
	h.pseudoSum.Add(h.bytes[h.l4-2*n : h.l4])
	h.pseudoSum.AddUint16(uint16(protocol))
}

// write writes the Ethernet and IP headers for size bytes of IP payload, and returns the sum of the
// pseudo-header. tos is IPv4's type of service or IPv6's traffic class.
func (h *ipHeaders) write(frame []byte, size int, tos uint8) offload.Sum {
	const l4 = hal.EthernetHeaderLen + header.IPv4MinimumSize
	if h.l4 == l4 {
		b := (*[l4]byte)(frame)
		length := uint16(header.IPv4MinimumSize + size)
		*b = [l4]byte(h.bytes[:])
		b[hal.EthernetHeaderLen+1] = tos
		binary.BigEndian.PutUint16(b[hal.EthernetHeaderLen+2:], length)
		ipSum := checksum.Combine(checksum.Combine(h.ipSum, uint16(tos)), length)
		binary.BigEndian.PutUint16(b[hal.EthernetHeaderLen+10:], ^ipSum)
	} else {
		copy(frame, h.bytes[:])
		binary.BigEndian.PutUint16(frame[hal.EthernetHeaderLen:], header.IPv6Version<<12|uint16(tos)<<4)
		binary.BigEndian.PutUint16(frame[hal.EthernetHeaderLen+4:], uint16(size))
	}
	sum := h.pseudoSum
	sum.AddUint16(uint16(size))
	return sum
}
