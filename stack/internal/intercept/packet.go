package intercept

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// idOf returns the addresses of a packet that a peer has sent, as its receiver sees them.
func idOf(source, destination netip.AddrPort) stack.TransportEndpointID {
	local := netip.AddrPortFrom(destination.Addr().Unmap(), destination.Port())
	remote := netip.AddrPortFrom(source.Addr().Unmap(), source.Port())
	return gv.ID(local, remote)
}

// sourceOnly removes the destination from the addresses of a received packet.
func sourceOnly(id stack.TransportEndpointID) stack.TransportEndpointID {
	return gv.ID(netip.AddrPort{}, gv.Remote(id))
}

// emptyPacket makes up a received datagram without payload, for an ICMP error to quote. For a ping,
// the caller replaces the UDP header with an ICMP header, which has the same size.
func emptyPacket(transport tcpip.TransportProtocolNumber, id stack.TransportEndpointID, nic tcpip.NICID) *stack.PacketBuffer {
	u := make(header.UDP, header.UDPMinimumSize)
	u.Encode(&header.UDPFields{SrcPort: gv.RemotePort(id), DstPort: gv.LocalPort(id), Length: header.UDPMinimumSize})
	return packetWithHeader(transport, id, nic, u)
}

// packetWithHeader makes up a received packet that has the transport header l4, and no payload.
func packetWithHeader(transport tcpip.TransportProtocolNumber, id stack.TransportEndpointID, nic tcpip.NICID, l4 []byte) *stack.PacketBuffer {
	ip := ipHeader(transport, id, uint16(len(l4)))
	pkt := stack.NewPacketBuffer(stack.PacketBufferOptions{Payload: buffer.MakeWithData(append(ip, l4...))})
	pkt.NetworkHeader().Consume(len(ip))
	pkt.TransportHeader().Consume(len(l4))
	pkt.NICID = nic
	pkt.NetworkProtocolNumber = gv.ProtocolOf(gv.LocalAddress(id))
	pkt.TransportProtocolNumber = transport
	pkt.RXChecksumValidated = true
	return pkt
}

// ipHeader returns the IP header of a received packet whose payload has size bytes.
func ipHeader(transport tcpip.TransportProtocolNumber, id stack.TransportEndpointID, size uint16) []byte {
	const ttl = 64
	if gv.ProtocolOf(gv.LocalAddress(id)) == header.IPv6ProtocolNumber {
		ip := make(header.IPv6, header.IPv6MinimumSize)
		ip.Encode(&header.IPv6Fields{
			PayloadLength:     size,
			TransportProtocol: transport,
			HopLimit:          ttl,
			SrcAddr:           gv.RemoteAddress(id),
			DstAddr:           gv.LocalAddress(id),
		})
		return ip
	}
	ip := make(header.IPv4, header.IPv4MinimumSize)
	ip.Encode(&header.IPv4Fields{
		TotalLength: header.IPv4MinimumSize + size,
		Protocol:    uint8(transport),
		TTL:         ttl,
		SrcAddr:     gv.RemoteAddress(id),
		DstAddr:     gv.LocalAddress(id),
	})
	ip.SetChecksum(^ip.CalculateChecksum())
	return ip
}
