package iplayer

import (
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// timestampOptionLen is the length of TCP's timestamp option in bytes, with two NOPs of padding.
const timestampOptionLen = 12

// isFinalAckWithoutTimestamp reports whether a segment for an endpoint in SYN-RECEIVED acknowledges
// this host's SYN, has no timestamp, and has room for one. A peer may offer timestamps and then send
// this segment without one. gVisor drops it and all that follow, so the connection is never established
// on this side. Linux accepts it, and so does gVisor on an established connection
// (docs/upstream.md, "Handshake without a timestamp").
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

// withTransport returns a copy of a packet with another transport header and payload. The copy's checksum counts as
// verified. The caller must call DecRef on the copy.
func withTransport(pkt *stack.PacketBuffer, transport []byte, payload buffer.Buffer) *stack.PacketBuffer {
	network := pkt.NetworkHeader().Slice()
	whole := buffer.MakeWithData(append(append([]byte(nil), network...), transport...))
	whole.Merge(&payload)
	c := stack.NewPacketBuffer(stack.PacketBufferOptions{Payload: whole})
	c.NetworkHeader().Consume(len(network))
	c.TransportHeader().Consume(len(transport))
	c.NetworkProtocolNumber, c.TransportProtocolNumber = pkt.NetworkProtocolNumber, pkt.TransportProtocolNumber
	c.NICID, c.PktType, c.RXChecksumValidated = pkt.NICID, pkt.PktType, true
	return c
}
