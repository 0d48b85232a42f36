package iplayer

import (
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// An Arrival is a segment, a datagram or an echo reply to a single host that the IP layer has accepted: from a device,
// reassembled, or from the host itself.
type Arrival struct {
	*stack.PacketBuffer // nil in the zero Arrival
	Transport           tcpip.TransportProtocolNumber
	ID                  stack.TransportEndpointID
	NIC                 tcpip.NICID
}

// Keep gives a the packet for itself, until Release. Another goroutine may then use it.
func (a *Arrival) Keep() {
	if a.PacketBuffer != nil {
		a.PacketBuffer = a.Clone()
	}
}

// Release ends Keep.
func (a Arrival) Release() {
	if a.PacketBuffer != nil {
		a.DecRef()
	}
}

// DeliverTo continues the delivery in another stack. It returns false if the caller has to report a closed port, as the IP
// layer would.
func (a Arrival) DeliverTo(st *stack.Stack) bool {
	d := transitOf(st, a.NIC, a.NetworkProtocolNumber).dispatcher
	return d.DeliverTransportPacket(a.Transport, a.PacketBuffer) != stack.TransportPacketDestinationPortUnreachable
}

// isForOtherCore asks Wrapper.Keeps, and reports whether that has passed the packet on.
func (d *transportDispatcher) isForOtherCore(transport tcpip.TransportProtocolNumber, pkt *stack.PacketBuffer) bool {
	if d.shared.Keeps == nil {
		return false
	}
	ip, l4 := pkt.Network(), pkt.TransportHeader().Slice()
	id := stack.TransportEndpointID{LocalAddress: ip.DestinationAddress(), RemoteAddress: ip.SourceAddress()}
	switch {
	case pkt.NetworkPacketInfo.LocalAddressBroadcast || header.IsV4MulticastAddress(id.LocalAddress) || header.IsV6MulticastAddress(id.LocalAddress):
		return false
	case transport == header.TCPProtocolNumber && len(l4) >= header.TCPMinimumSize, transport == header.UDPProtocolNumber && len(l4) >= header.UDPMinimumSize:
		id = segmentID(pkt)
	case (transport == header.ICMPv4ProtocolNumber || transport == header.ICMPv6ProtocolNumber) && len(l4) >= header.ICMPv4MinimumSize:
		id.LocalPort = header.ICMPv4(l4).Ident() // ICMPv6 has it in the same place
	default:
		return false
	}
	return !d.shared.Keeps(Arrival{pkt, transport, id, d.nic})
}
