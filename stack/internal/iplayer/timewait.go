package iplayer

import (
	"github.com/ringtail-net/ringtail/stack/internal/workaround"
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// A reopener is the timer of a connection in TIME-WAIT, on the host's clock.
type reopener interface {
	// Reopen is called for each SYN to the connection, and reports whether it has closed the connection. isNew is the
	// result of isNewSYN.
	Reopen(isNew bool) (ended bool)
}

// correctTimeWait processes a SYN for a connection in TIME-WAIT, because gVisor drops most such SYNs
// (docs/upstream.md, "SYN in TIME-WAIT is dropped"). If the SYN closes the old connection, correctTimeWait returns nil,
// and the SYN opens a new connection like any other. Otherwise the response must be an ACK (RFC 9293, section 3.10.7.4),
// and correctTimeWait returns a replacement segment that makes gVisor send that ACK.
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

// isNewSYN reports whether a SYN's sequence number or timestamp shows that it is not a duplicate from the old connection
// (RFC 6191, section 2).
func isNewSYN(h header.TCP, old workaround.TimeWait) bool {
	o := h.ParsedOptions()
	return old.Next.LessThanEq(seqnum.Value(h.SequenceNumber())) || o.TS && (!old.HasTimestamps || int32(o.TSVal-old.Timestamp) > 0)
}
