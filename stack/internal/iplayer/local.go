package iplayer

import (
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// isLocal reports whether the packets of a route stay inside the host. Packets to the address of
// another interface do not pass the loopback interface: gVisor's IP layer delivers them directly.
func (e *wrappedEndpoint) isLocal(r *stack.Route) bool {
	return e.nic.IsLoopback() || r.Loop() == stack.PacketLoop
}

// localFrame returns a packet that has no IP header yet as a capture on Linux's loopback interface
// would show it: with MAC addresses of zeros, and without a valid TCP or UDP checksum.
func localFrame(r *stack.Route, p stack.NetworkHeaderParams, pkt *stack.PacketBuffer) []byte {
	frame := make([]byte, header.EthernetMinimumSize, header.EthernetMinimumSize+header.IPv6MinimumSize+pkt.Size())
	header.Ethernet(frame).Encode(&header.EthernetFields{Type: r.NetProto()})
	frame = append(frame, ipHeader(r, p, pkt.Size())...)
	for _, part := range pkt.AsSlices() {
		frame = append(frame, part...)
	}
	return frame
}

// ipHeader returns the IP header for a payload of size bytes.
func ipHeader(r *stack.Route, p stack.NetworkHeaderParams, size int) []byte {
	if r.NetProto() == header.IPv6ProtocolNumber {
		ip := make(header.IPv6, header.IPv6MinimumSize)
		ip.Encode(&header.IPv6Fields{
			TrafficClass:      p.TOS,
			PayloadLength:     uint16(size),
			TransportProtocol: p.Protocol,
			HopLimit:          p.TTL,
			SrcAddr:           r.LocalAddress(),
			DstAddr:           r.RemoteAddress(),
		})
		return ip
	}
	ip := make(header.IPv4, header.IPv4MinimumSize)
	ip.Encode(&header.IPv4Fields{
		TOS:         p.TOS,
		TotalLength: uint16(len(ip) + size),
		TTL:         p.TTL,
		Protocol:    uint8(p.Protocol),
		SrcAddr:     r.LocalAddress(),
		DstAddr:     r.RemoteAddress(),
	})
	ip.SetChecksum(^ip.CalculateChecksum())
	return ip
}
