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
	// Reopen is called with each SYN for the connection, and reports whether it has ended the connection.
	Reopen(isNew bool) (ended bool)
}

// correctTimeWait processes a SYN for a connection in TIME-WAIT. gVisor drops most of them (docs/upstream.md, "SYN in
// TIME-WAIT is dropped"). If the old connection ends, the SYN opens another one like any SYN. Otherwise it is answered
// by an ACK (RFC 9293, section 3.10.7.4): correctTimeWait returns a segment that makes gVisor send it.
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

// isNewSYN reports whether a SYN cannot be a duplicate from the old connection, by its number or by its timestamp
// (RFC 6191, section 2).
func isNewSYN(h header.TCP, old workaround.TimeWait) bool {
	o := h.ParsedOptions()
	return old.Next.LessThanEq(seqnum.Value(h.SequenceNumber())) || o.TS && (!old.HasTimestamps || int32(o.TSVal-old.Timestamp) > 0)
}
