package iplayer

import (
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// A transportDispatcher stands between the IP layer of one interface and gVisor's transport protocols. It passes packets
// and ICMP errors on, rewrites the segments that gVisor would process wrongly, and records the path MTUs that errors
// report.
type transportDispatcher struct {
	stack.TransportDispatcherWithDefaultHandlerResult
	wrapping
	nic tcpip.NICID

	isLoopback bool
	transit    *Transit // nil unless the interface intercepts packets to other hosts
}

// DeliverTransportPacket implements stack.TransportDispatcher.
func (d *transportDispatcher) DeliverTransportPacket(transport tcpip.TransportProtocolNumber, pkt *stack.PacketBuffer) stack.TransportPacketDisposition {
	if transport == header.TCPProtocolNumber && !d.isLoopback && isReassembledSYN(pkt) {
		d.stack.Stats().TCP.InvalidSegmentsReceived.Increment()
		return stack.TransportPacketHandled
	}
	if !pkt.RXChecksumValidated && pkt.NetworkProtocolNumber == header.IPv4ProtocolNumber {
		// gVisor changes the header of a reassembled packet but not its checksum, and an ICMP error would quote it.
		ip := header.IPv4(pkt.NetworkHeader().Slice())
		ip.SetChecksum(0)
		ip.SetChecksum(^ip.CalculateChecksum())
	}
	switch {
	case d.isForOtherCore(transport, pkt):
	case transport == header.TCPProtocolNumber && len(pkt.TransportHeader().Slice()) >= header.TCPMinimumSize:
		if d.shared.flows == nil || !d.divert(pkt) {
			d.deliverSegment(pkt, segmentID(pkt))
		}
	case !d.interceptTransit(transport, pkt):
		return d.TransportDispatcherWithDefaultHandlerResult.DeliverTransportPacket(transport, pkt)
	}
	return stack.TransportPacketHandled
}

// isReassembledSYN reports whether a received segment is a SYN that arrived in fragments. Such a SYN is dropped: no host
// sends one, and it would evade the host's connection limits, which are checked before reassembly.
func isReassembledSYN(pkt *stack.PacketBuffer) bool {
	h := header.TCP(pkt.TransportHeader().Slice())
	return !pkt.RXChecksumValidated && len(h) >= header.TCPMinimumSize && h.Flags()&(header.TCPFlagSyn|header.TCPFlagAck) == header.TCPFlagSyn
}

// endpointOf returns the connection or listener that would receive a segment, or nil.
func (d *transportDispatcher) endpointOf(pkt *stack.PacketBuffer, id stack.TransportEndpointID) *tcp.Endpoint {
	if h := header.TCP(pkt.TransportHeader().Slice()); int(h.DataOffset()) != len(h) {
		return nil // gVisor drops a segment with an impossible offset
	}
	ep, _ := d.stack.FindTransportEndpoint(pkt.NetworkProtocolNumber, header.TCPProtocolNumber, id, d.nic).(*tcp.Endpoint)
	return ep
}

// segmentID returns the addresses and ports of a received segment or datagram.
func segmentID(pkt *stack.PacketBuffer) stack.TransportEndpointID {
	ports, ip := header.UDP(pkt.TransportHeader().Slice()), pkt.Network() // TCP has the ports in the same place
	return stack.TransportEndpointID{
		LocalPort: ports.DestinationPort(), LocalAddress: ip.DestinationAddress(), RemotePort: ports.SourcePort(), RemoteAddress: ip.SourceAddress(),
	}
}

// quotedLen is how many bytes of the original packet's payload an ICMP error quotes at least (RFC 792). These bytes
// include the ports, and TCP's sequence number.
const quotedLen = 8

// DeliverTransportError implements stack.TransportDispatcher. The IP layer has already checked that the source address
// of the quoted packet belongs to this host.
func (d *transportDispatcher) DeliverTransportError(local, remote tcpip.Address, network tcpip.NetworkProtocolNumber, transport tcpip.TransportProtocolNumber, e stack.TransportError, pkt *stack.PacketBuffer) {
	if e.Kind() == stack.PacketTooBigTransportError && d.isPlausible(local, remote, network, transport, pkt) {
		d.shared.RecordPathMTU(d.stack, remote, e)
	}
	if d.shared.flows != nil && transport == header.TCPProtocolNumber {
		if quoted, ok := pkt.Data().PullUp(quotedLen); ok {
			tcp := header.TCP(quoted)
			d.shared.flows.Error(stack.TransportEndpointID{
				LocalPort: tcp.SourcePort(), LocalAddress: local, RemotePort: tcp.DestinationPort(), RemoteAddress: remote,
			}, tcp.SequenceNumber(), e)
		}
	}
	d.reportEchoError(local, remote, network, transport, e, pkt)
	d.TransportDispatcherWithDefaultHandlerResult.DeliverTransportError(local, remote, network, transport, e, pkt)
}

// isPlausible reports whether this host can have sent the quoted packet: an ICMP message, or a datagram from the port of
// a socket. It returns false for TCP segments, because only their connection can check them. An error that quotes any
// other packet is forged.
func (d *transportDispatcher) isPlausible(local, remote tcpip.Address, network tcpip.NetworkProtocolNumber, transport tcpip.TransportProtocolNumber, pkt *stack.PacketBuffer) bool {
	switch transport {
	case header.ICMPv4ProtocolNumber, header.ICMPv6ProtocolNumber:
		return true
	case header.UDPProtocolNumber:
		quoted, ok := pkt.Data().PullUp(header.UDPMinimumSize)
		if !ok {
			return false
		}
		udp := header.UDP(quoted)
		return d.stack.FindTransportEndpoint(network, transport, stack.TransportEndpointID{
			LocalPort: udp.SourcePort(), LocalAddress: local, RemotePort: udp.DestinationPort(), RemoteAddress: remote,
		}, d.nic) != nil
	}
	return false
}
