package iplayer

import (
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// A transportDispatcher stands between the IP layer of one interface and gVisor's transport protocols. It passes packets
// and ICMP errors on, rewrites the segments that gVisor would process wrongly, and records the path MTUs that errors
// report.
type transportDispatcher struct {
	stack.TransportDispatcherWithDefaultHandlerResult
	shared *Wrapper
	stack  *stack.Stack
	nic    tcpip.NICID

	isLoopback bool
	transit    *Transit // nil unless the interface intercepts packets to other hosts
}

// quotedLen is how many bytes of the original packet's payload an ICMP error quotes at least (RFC 792). These bytes
// include the ports, and TCP's sequence number.
const quotedLen = 8

// DeliverTransportError implements stack.TransportDispatcher. The IP layer has already checked that the source address
// of the quoted packet belongs to this host.
func (d *transportDispatcher) DeliverTransportError(local, remote tcpip.Address, network tcpip.NetworkProtocolNumber, transport tcpip.TransportProtocolNumber, e stack.TransportError, pkt *stack.PacketBuffer) {
	if e.Kind() == stack.PacketTooBigTransportError && d.isPlausible(local, remote, network, transport, pkt) {
		mtu := e.Info() + header.IPv4MinimumSize // gVisor has subtracted the header
		if network == header.IPv6ProtocolNumber {
			mtu = e.Info() + header.IPv6MinimumSize
		}
		d.shared.paths.record(remote, mtu, d.stack.Clock().NowMonotonic())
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
// a socket. It returns false for TCP segments, because each connection tracks its own path MTU. An error that quotes any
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
