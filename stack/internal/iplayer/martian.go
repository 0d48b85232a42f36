package iplayer

import (
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// HandlePacket implements stack.NetworkEndpoint. It drops a packet from a device that has a loopback
// address (RFC 1122, section 3.2.1.3), and counts it as gVisor would. gVisor would also write a message
// to standard error.
//
// Upstream cause (network/ipv4/ipv4.go): martianPacketLogger keeps the global logger that it has
// found at the start, so log.SetTarget does not redirect it. Proposed fix: Only count the packet, as
// IPv6 does.
func (e *wrappedEndpoint4) HandlePacket(pkt *stack.PacketBuffer) {
	if counter := e.martianCounter(pkt); counter != nil {
		counter.Increment()
		e.nic.stack.Stats().IP.PacketsReceived.Increment()
		return
	}
	e.endpoint.HandlePacket(pkt)
}

// martianCounter returns the counter of a packet that HandlePacket drops, and otherwise nil.
func (e *wrappedEndpoint4) martianCounter(pkt *stack.PacketBuffer) *tcpip.StatCounter {
	ip, isComplete := pkt.Data().PullUp(header.IPv4MinimumSize)
	switch {
	case !isComplete || e.nic.IsLoopback():
		return nil
	case header.IsV4LoopbackAddress(header.IPv4(ip).SourceAddress()):
		return e.nic.stack.Stats().IP.InvalidSourceAddressesReceived
	case header.IsV4LoopbackAddress(header.IPv4(ip).DestinationAddress()):
		return e.nic.stack.Stats().IP.InvalidDestinationAddressesReceived
	}
	return nil
}
