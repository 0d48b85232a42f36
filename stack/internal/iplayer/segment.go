package iplayer

import (
	"github.com/ringtail-net/ringtail/stack/internal/gvtcp/workaround"
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// deliverSegment passes a segment to gVisor's TCP. gVisor processes some segments wrongly, so these
// are rewritten first. A segment that the host has sent to itself needs rewriting only in
// TIME-WAIT.
func (d *transportDispatcher) deliverSegment(pkt *stack.PacketBuffer, id stack.TransportEndpointID) {
	if d.interceptSegment(pkt, id) {
		return
	}
	var ep *tcp.Endpoint
	if pkt.RXChecksumValidated && (!d.isLoopback || header.TCP(pkt.TransportHeader().Slice()).Flags().Contains(header.TCPFlagSyn)) {
		ep = d.endpointOf(pkt, id)
	}
	if ep != nil && ep.EndpointState() == tcp.StateTimeWait {
		if c := correctTimeWait(ep, pkt); c != nil {
			pkt = c
			defer c.DecRef()
		} else if d.interceptSegment(pkt, id) { // a SYN may have ended the connection
			return
		}
	}
	if c := d.correctCookie(pkt, id); c != nil {
		pkt = c
		defer c.DecRef()
	}
	if ep != nil && !d.isLoopback {
		if d.refusesHandshake(ep, pkt, id) {
			return
		}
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

// refusesHandshake reports whether a segment may complete a handshake that Wrapper.MayComplete does
// not allow.
func (d *transportDispatcher) refusesHandshake(ep *tcp.Endpoint, pkt *stack.PacketBuffer, id stack.TransportEndpointID) bool {
	state := ep.EndpointState()
	if state != tcp.StateSynRecv && state != tcp.StateListen {
		return false
	}
	flags := header.TCP(pkt.TransportHeader().Slice()).Flags()
	isACK := flags&(header.TCPFlagSyn|header.TCPFlagRst|header.TCPFlagAck) == header.TCPFlagAck
	return isACK && d.shared.MayComplete != nil && !d.shared.MayComplete(id, d.nic)
}

// corrected returns the segment that the endpoint has to receive in place of pkt, or nil if pkt
// needs no rewriting.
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

// CorrectEstablished fixes the state of an established connection before gVisor processes a
// segment. No other goroutine may be using the connection. CorrectEstablished returns nil, or a
// packet that the endpoint has to receive in place of pkt. The caller must call DecRef on that
// packet.
//
// A segment is replaced if it acknowledges bytes that were not sent. The only response must be an
// ACK (RFC 9293, section 3.10.7.4), but gVisor would accept the segment's payload and its FIN. The
// replacement has no payload and has the SYN flag, to which gVisor responds with an ACK only.
//
// Upstream cause (rcv.go): handleRcvdSegment makes this check only in the closing states. Proposed
// fix: Make the check in ESTABLISHED too.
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

// QueueSegment queues a segment at a TCP endpoint of st, as the IP layer does, but without
// searching for the endpoint and without rewriting the segment. The caller keeps its reference to
// pkt.
func QueueSegment(st *stack.Stack, ep stack.TransportEndpoint, id stack.TransportEndpointID, pkt *stack.PacketBuffer) {
	type segmentQueue interface {
		QueuePacket(stack.TransportEndpoint, stack.TransportEndpointID, *stack.PacketBuffer)
	}
	st.TransportProtocolInstance(tcp.ProtocolNumber).(segmentQueue).QueuePacket(ep, id, pkt)
}

// A reopener is the timer of a connection in TIME-WAIT, on the host's clock.
type reopener interface {
	// Reopen is called for each SYN to the connection, and reports whether it has closed the
	// connection. isNew is the result of isNewSYN.
	Reopen(isNew bool) (ended bool)
}

// correctTimeWait processes a SYN for a connection in TIME-WAIT, because gVisor drops most such
// SYNs. If the SYN closes the old connection, correctTimeWait returns nil, and the SYN opens a new
// connection like any other. Otherwise the response must be an ACK (RFC 9293, section 3.10.7.4),
// and correctTimeWait returns a replacement segment that makes gVisor send that ACK.
//
// Upstream cause (rcv.go): handleTimeWaitSegment drops every SYN, unless the SYN has a higher
// sequence number and a listener exists. Proposed fix: Accept a SYN with a later timestamp (RFC
// 6191), and acknowledge other SYNs (RFC 9293, section 3.10.7.4).
func correctTimeWait(ep *tcp.Endpoint, pkt *stack.PacketBuffer) *stack.PacketBuffer {
	h := header.TCP(pkt.TransportHeader().Slice())
	if h.Flags()&(header.TCPFlagSyn|header.TCPFlagAck|header.TCPFlagRst) != header.TCPFlagSyn {
		return nil
	}
	old := workaround.TimeWaitOf(ep)
	if timer, ok := old.Timer.(reopener); !ok || timer.Reopen(isNewSYN(h, old)) {
		return nil
	}
	late := header.TCP(append([]byte(nil), h[:header.TCPMinimumSize]...))
	late.SetDataOffset(header.TCPMinimumSize)
	late.SetFlags(uint8(header.TCPFlagAck))
	late.SetSequenceNumber(uint32(old.Next - 1))
	return withTransport(pkt, late, buffer.Buffer{})
}

// isNewSYN reports whether a SYN's sequence number or timestamp shows that it is not a duplicate
// from the old connection (RFC 6191, section 2).
func isNewSYN(h header.TCP, old workaround.TimeWait) bool {
	o := h.ParsedOptions()
	hasNewTimestamp := o.TS && (!old.HasTimestamps || int32(o.TSVal-old.Timestamp) > 0)
	return hasNewTimestamp || old.Next.LessThanEq(seqnum.Value(h.SequenceNumber()))
}

// timestampOptionLen is the length of TCP's timestamp option in bytes, with two NOPs of padding.
const timestampOptionLen = 12

// isFinalAckWithoutTimestamp reports whether a segment for an endpoint in SYN-RECEIVED acknowledges
// this host's SYN, has no timestamp, and has room for one. A peer may offer timestamps and then
// send this segment without one. gVisor drops it and all that follow, so the connection is never
// established on this side. Linux accepts it, and so does gVisor on an established connection.
//
// Upstream cause (connect.go): synRcvdState drops such segments. RFC 7323, section 3.2, allows
// that, but Linux accepts them. Proposed fix: Accept them, as gVisor already does in ESTABLISHED.
func isFinalAckWithoutTimestamp(h header.TCP) bool {
	return len(h)+timestampOptionLen <= header.TCPHeaderMaximumSize &&
		h.Flags()&(header.TCPFlagSyn|header.TCPFlagRst|header.TCPFlagAck) == header.TCPFlagAck && !h.ParsedOptions().TS
}

// withTimestamp returns a copy of a segment with a timestamp of 0. TCP ignores it if no timestamps
// were negotiated.
func withTimestamp(pkt *stack.PacketBuffer) *stack.PacketBuffer {
	segment := append([]byte(nil), pkt.TransportHeader().Slice()...)
	segment = append(segment, header.TCPOptionNOP, header.TCPOptionNOP, header.TCPOptionTS, header.TCPOptionTSLength, 0, 0, 0, 0, 0, 0, 0, 0)
	header.TCP(segment).SetDataOffset(uint8(len(segment)))
	return withTransport(pkt, segment, pkt.Data().ToBuffer())
}

// withTransport returns a copy of a packet with another transport header and payload. The copy's
// checksum counts as verified. The caller must call DecRef on the copy.
func withTransport(pkt *stack.PacketBuffer, transport []byte, payload buffer.Buffer) *stack.PacketBuffer {
	network := pkt.NetworkHeader().Slice()
	whole := buffer.MakeWithData(append(append([]byte(nil), network...), transport...))
	whole.Merge(&payload)
	c := stack.NewPacketBuffer(stack.PacketBufferOptions{Payload: whole})
	c.NetworkHeader().Consume(len(network))
	c.TransportHeader().Consume(len(transport))
	c.NetworkProtocolNumber, c.TransportProtocolNumber = pkt.NetworkProtocolNumber, pkt.TransportProtocolNumber
	c.NICID = pkt.NICID
	c.PktType = pkt.PktType
	c.NetworkPacketInfo = pkt.NetworkPacketInfo
	c.RXChecksumValidated = true
	return c
}
