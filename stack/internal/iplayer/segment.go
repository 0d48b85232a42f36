package iplayer

import (
	"github.com/ringtail-net/ringtail/stack/internal/workaround"
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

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

// deliverSegment passes a segment to gVisor's TCP. gVisor processes some segments wrongly, so these are rewritten first.
// A segment that the host has sent to itself needs rewriting only in TIME-WAIT.
func (d *transportDispatcher) deliverSegment(pkt *stack.PacketBuffer, id stack.TransportEndpointID) {
	var ep *tcp.Endpoint
	if pkt.RXChecksumValidated && (!d.isLoopback || header.TCP(pkt.TransportHeader().Slice()).Flags().Contains(header.TCPFlagSyn)) {
		ep = d.endpointOf(pkt, id)
	}
	if ep != nil && ep.EndpointState() == tcp.StateTimeWait {
		if c := correctTimeWait(ep, pkt); c != nil {
			pkt = c
			defer c.DecRef()
		}
	}
	if d.interceptTransit(header.TCPProtocolNumber, pkt) {
		return
	}
	if c := d.correctCookie(pkt, id); c != nil {
		pkt = c
		defer c.DecRef()
	}
	if ep != nil && !d.isLoopback {
		if c := d.corrected(ep, pkt); c != nil {
			pkt = c
			defer c.DecRef()
		}
		if state := ep.EndpointState(); state == tcp.StateSynSent || state == tcp.StateSynRecv {
			QueueSegment(d.stack, ep, id, pkt) // gVisor would search for the endpoint again
			return
		}
	}
	d.TransportDispatcherWithDefaultHandlerResult.DeliverTransportPacket(header.TCPProtocolNumber, pkt)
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

// corrected returns the segment that the endpoint has to receive in place of pkt, or nil if pkt needs no rewriting.
func (d *transportDispatcher) corrected(ep *tcp.Endpoint, pkt *stack.PacketBuffer) *stack.PacketBuffer {
	switch ep.EndpointState() {
	case tcp.StateSynRecv:
		if isFinalAckWithoutTimestamp(pkt.TransportHeader().Slice()) {
			return withTimestamp(pkt)
		}
	case tcp.StateEstablished:
		if !d.shared.Foreign {
			return CorrectEstablished(ep, pkt)
		}
	case tcp.StateFinWait1, tcp.StateFinWait2:
		if !d.shared.Foreign {
			workaround.AcceptLastBytes(ep)
		}
	}
	return nil
}

// CorrectEstablished fixes the state of an established connection before gVisor processes a segment. No other goroutine
// may be using the connection. CorrectEstablished returns nil, or a packet that the endpoint has to receive in place of
// pkt. The caller must call DecRef on that packet.
//
// A segment is replaced if it acknowledges bytes that were not sent. The only response must be an ACK (RFC 9293, section
// 3.10.7.4), but gVisor would accept the segment's payload and its FIN. The replacement has no payload and has the SYN
// flag, to which gVisor responds with an ACK only.
func CorrectEstablished(ep *tcp.Endpoint, pkt *stack.PacketBuffer) *stack.PacketBuffer {
	workaround.AcceptLastBytes(ep)
	h := header.TCP(pkt.TransportHeader().Slice())
	if h.Flags()&(header.TCPFlagSyn|header.TCPFlagRst|header.TCPFlagAck) != header.TCPFlagAck {
		return nil
	}
	workaround.AllowFastRetransmit(ep)
	if !workaround.AcksUnsent(ep, seqnum.Value(h.AckNumber())) {
		return nil
	}
	answered := header.TCP(append([]byte(nil), h...))
	answered.SetFlags(uint8(header.TCPFlagSyn))
	return withTransport(pkt, answered, buffer.Buffer{})
}

// QueueSegment queues a segment at a TCP endpoint of st, as the IP layer does, but without searching for the endpoint
// and without rewriting the segment. The caller keeps its reference to pkt.
func QueueSegment(st *stack.Stack, ep stack.TransportEndpoint, id stack.TransportEndpointID, pkt *stack.PacketBuffer) {
	type segmentQueue interface {
		QueuePacket(stack.TransportEndpoint, stack.TransportEndpointID, *stack.PacketBuffer)
	}
	st.TransportProtocolInstance(tcp.ProtocolNumber).(segmentQueue).QueuePacket(ep, id, pkt)
}
