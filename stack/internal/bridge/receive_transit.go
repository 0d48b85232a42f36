package bridge

import (
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// SetTransit passes packets to other hosts to t. The caller is the goroutine that calls Receive.
func (br *Bridge) SetTransit(nic tcpip.NICID, t *iplayer.Transit) {
	br.rx.transit, br.rx.nic, br.rx.demux.transit = t, nic, t
	t.Attach(nic)
}

// deliverTransit gives a packet to the transport protocols if it is for another host, and returns false
// if the IP layer has to process it. The packet is no fragment.
func (r *receiver) deliverTransit(d stack.NetworkDispatcher, h *offload.Headers, id stack.TransportEndpointID, pkt *stack.PacketBuffer) (taken bool) {
	t, size := r.transit, h.Total-h.Payload
	if t == nil || h.Version == 0 || size < 0 || !t.Includes(id.RemoteAddress, id.LocalAddress) {
		return false
	}
	switch {
	case isForSocket(h):
		consumeHeaders(h, pkt, size, r.nic)
		t.Deliver(r.nic, pkt)
	case isError(h) && t.IsBorrowed(r.nic, id.LocalAddress):
		defer r.lendDestination(h)()
		inject(d, pkt.IncRef(), h.EtherType, tcpip.PacketHost) // finds the connection that the error is about
	case isEchoRequest(h) && t.RefusedPing != nil:
		consumeHeaders(h, pkt, size, r.nic)
		t.RefusePing(r.nic, pkt)
	default:
		return false
	}
	return true
}

// lendDestination makes the IP layer accept a packet to another host: the interface has the destination
// address until giveBack is called.
func (r *receiver) lendDestination(h *offload.Headers) (giveBack func()) {
	t, dst := r.transit, gv.ExactAddress(h.Dst)
	if t == nil || !t.Includes(gv.ExactAddress(h.Src), dst) {
		return func() {}
	}
	return t.Lend(r.nic, dst)
}

// isForSocket reports whether a packet is a segment, a datagram, or a fragment of one.
func isForSocket(h *offload.Headers) bool {
	return h.Proto == uint8(header.TCPProtocolNumber) || h.Proto == uint8(header.UDPProtocolNumber)
}

func isEchoRequest(h *offload.Headers) bool {
	if h.Version == 4 {
		return h.Proto == uint8(header.ICMPv4ProtocolNumber) && h.ICMPType == uint8(header.ICMPv4Echo)
	}
	return h.Proto == uint8(header.ICMPv6ProtocolNumber) && h.ICMPType == uint8(header.ICMPv6EchoRequest)
}

// isError reports whether a packet is an ICMP error (RFC 792, RFC 4443).
func isError(h *offload.Headers) bool {
	switch h.Proto {
	case uint8(header.ICMPv4ProtocolNumber):
		t := header.ICMPv4Type(h.ICMPType)
		return t == header.ICMPv4DstUnreachable || t == header.ICMPv4TimeExceeded || t == header.ICMPv4ParamProblem
	case uint8(header.ICMPv6ProtocolNumber):
		return h.ICMPType < uint8(header.ICMPv6EchoRequest)
	}
	return false
}
