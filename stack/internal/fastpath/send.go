package fastpath

import (
	"encoding/binary"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// A template has the headers of a flow's segments.
type template struct {
	bytes     [hal.EthernetHeaderLen + header.IPv6MinimumSize + header.TCPMinimumSize + stampsLen]byte
	l4        int  // offset of the TCP header
	size      int  // of all headers; 0: not known yet
	stale     bool // see [Flow.InvalidateHeaders]
	ipSum     offload.Sum
	pseudoSum offload.Sum
}

// stampsLen is the length of TCP's timestamp option with the padding before it (RFC 7323, appendix
// A).
const stampsLen = 12

const stampsStart = 0x0101080a // padding, type and length of the option

// HasHeaders reports whether the flow has valid headers for its segments.
func (f *Flow) HasHeaders() bool { return f.head.size > 0 && !f.head.stale }

// SetHeaders copies the headers for the flow's segments from a segment that gVisor sends.
// They are valid until something on the path to the peer changes: see [Flow.InvalidateHeaders].
func (f *Flow) SetHeaders(s Sender, pkt *stack.PacketBuffer) {
	ethernet, ip, segment := pkt.LinkHeader().Slice(), pkt.NetworkHeader().Slice(), pkt.TransportHeader().Slice()
	length, stamps := header.IPv4MinimumSize, 0
	if pkt.NetworkProtocolNumber == header.IPv6ProtocolNumber {
		length = header.IPv6MinimumSize
	}
	if f.ep.SendTSOk {
		stamps = stampsLen
	}
	if len(ethernet) != hal.EthernetHeaderLen || len(ip) != length || len(segment) != header.TCPMinimumSize+stamps {
		return
	}
	if length == header.IPv4MinimumSize && binary.BigEndian.Uint32(ip[4:]) != 0x4000 {
		return // it may be fragmented, so each packet needs an identification of its own
	}
	h := &f.head
	*h = template{l4: len(ethernet) + len(ip)}
	n := copy(h.bytes[:], ethernet)
	n += copy(h.bytes[n:], ip)
	h.size = n + copy(h.bytes[n:], segment)
	ip = h.bytes[len(ethernet):h.l4]
	addresses := ip[8:]
	if length == header.IPv4MinimumSize {
		ip[2], ip[3], ip[10], ip[11] = 0, 0, 0, 0
		h.ipSum.Add(ip)
		addresses = ip[12:]
	}
	h.pseudoSum.Add(addresses)
	h.pseudoSum.AddUint16(uint16(header.TCPProtocolNumber))
	f.sender = s
}

// InvalidateHeaders invalidates the headers, because a link address or the time to live has changed. The flow
// still sends acknowledgements and window updates with the old headers, but no data until the next SetHeaders.
func (f *Flow) InvalidateHeaders() { f.head.stale = true }

// Write sends n bytes, which are all of bufs, as one segment. If the segment would have to wait or
// to be cut, Write does nothing and returns false. Then the bytes are for Enqueue, or else for gVisor.
func (f *Flow) Write(bufs [][]byte, n int, now tcpip.MonotonicTime) bool {
	cwnd := f.cwnd(now)
	if n == 0 || n > f.snd.MaxPayloadSize || !f.HasHeaders() || !f.gvisorIsIdle() || f.queue.unsent > 0 || !f.maySend(n, cwnd) {
		return false
	}
	w := f.window()
	if w.size>>f.rcv.RcvWndScale == 0 {
		return false
	}
	segment := f.sender.Frame(f.head.size + n)
	if segment == nil {
		return false
	}
	f.snd.SndCwnd = cwnd
	f.writeHeaders(segment[:f.head.size], header.TCPFlagAck|header.TCPFlagPsh, n, f.advertise(w), now)
	f.copyPayload(segment, bufs)

	f.queue.addSegment(segment[f.head.size:])
	f.sendBuffer.SndBufUsed += n
	f.recordSent(n, now)
	return true
}

// maySend reports whether n new bytes may be sent at once, as one segment.
func (f *Flow) maySend(n, cwnd int) bool {
	options, snd := f.ep.SocketOptions(), f.snd
	switch {
	case f.sendBuffer.SndClosed, f.sendBuffer.SndBufUsed+n >= int(options.GetSendBufferSize()/2):
		return false // no more may be sent, or the send buffer may be full: Enqueue checks it exactly
	case snd.SndUna.Add(snd.SndWnd).LessThan(snd.SndNxt.Add(seqnum.Size(n))), snd.Outstanding >= cwnd:
		return false // the peer's window, or the congestion window, has no room
	case options.GetCorkOption(), snd.Outstanding > 0 && options.GetDelayOption():
		return false // TCP_CORK, or Nagle's algorithm
	}
	return true
}

// copyPayload copies the payload into a segment, and completes its checksum.
func (f *Flow) copyPayload(segment []byte, bufs [][]byte) {
	sum := f.head.pseudoSum
	sum.AddUint16(uint16(len(segment) - f.head.l4))
	at := f.head.size
	for _, b := range bufs {
		at += copy(segment[at:], b)
	}
	sum.Add(segment[f.head.l4:])
	binary.BigEndian.PutUint16(segment[f.head.l4+header.TCPChecksumOffset:], ^sum.Fold())
}

// longSegment is the payload, in bytes, from which on a segment usually belongs to a longer
// transfer. Its sender waits for the acknowledgement, and not for an answer.
const longSegment = 1000

// MayDelayAck reports whether the acknowledgement that is due can wait for an answer, which
// acknowledges too. An acknowledgement of several segments cannot wait, because the peer may need it
// at once. If gVisor has sent the acknowledgement meanwhile, none is due.
func (f *Flow) MayDelayAck() bool {
	return f.segmentsToAck == 1 && !f.hasLongSegment && !f.windowUpdateDue && f.snd.MaxSentAck != f.rcv.RcvNxt
}

// Acknowledge sends the acknowledgement that is due, if any. It returns false if packets wait for
// the device.
func (f *Flow) Acknowledge(now tcpip.MonotonicTime) bool {
	if f.snd.MaxSentAck == f.rcv.RcvNxt && !f.windowUpdateDue || f.ep.EndpointState() != tcp.StateEstablished {
		f.segmentsToAck, f.memoryToAck, f.hasLongSegment = 0, 0, false // gVisor has sent it, or the state is not ESTABLISHED
		return true
	}
	return f.sendAck(now)
}

// sendAck sends an acknowledgement. It returns false if packets wait for the device.
func (f *Flow) sendAck(now tcpip.MonotonicTime) bool {
	segment := f.sender.Frame(f.head.size)
	if segment == nil {
		return false
	}
	f.writeHeaders(segment, header.TCPFlagAck, 0, f.advertise(f.window()), now)
	f.copyPayload(segment, nil)
	return true
}

// writeHeaders writes the headers of a segment with n bytes of payload, except for the TCP checksum.
func (f *Flow) writeHeaders(b []byte, flags header.TCPFlags, n int, window uint16, now tcpip.MonotonicTime) {
	h := &f.head
	copy(b, h.bytes[:h.size])
	ip, tcp := b[hal.EthernetHeaderLen:h.l4], b[h.l4:]
	if len(ip) == header.IPv4MinimumSize {
		length, sum := uint16(h.size-hal.EthernetHeaderLen+n), h.ipSum
		sum.AddUint16(length)
		binary.BigEndian.PutUint16(ip[2:], length)
		binary.BigEndian.PutUint16(ip[10:], ^sum.Fold())
	} else {
		binary.BigEndian.PutUint16(ip[4:], uint16(h.size-h.l4+n))
	}
	binary.BigEndian.PutUint32(tcp[header.TCPSeqNumOffset:], uint32(f.snd.SndNxt))
	binary.BigEndian.PutUint32(tcp[header.TCPAckNumOffset:], uint32(f.rcv.RcvNxt))
	tcp[header.TCPFlagsOffset] = byte(flags)
	binary.BigEndian.PutUint16(tcp[header.TCPWinSizeOffset:], window)
	binary.BigEndian.PutUint16(tcp[header.TCPChecksumOffset:], 0)
	if f.ep.SendTSOk {
		binary.BigEndian.PutUint32(tcp[24:], f.timestamp(now))
		binary.BigEndian.PutUint32(tcp[28:], f.ep.RecentTS)
	}
	f.snd.LastSendTime = now
	if f.snd.SndNxt == f.snd.RTTMeasureSeqNum {
		f.snd.RTTMeasureTime = now
	}
	f.segmentsToAck, f.memoryToAck, f.hasLongSegment, f.windowUpdateDue = 0, 0, false, false
	f.counts.out++
}
