package api

import (
	"net/netip"
	"syscall"
)

// Batches follow the names and behaviour of ipv4.PacketConn in golang.org/x/net, but have their own
// message type, because the type in that package allocates addresses. The drawback of batches is
// that a pending batch holds the caller's memory. The alternatives are worse: a list of pops would
// need one completion per datagram, and a single buffer with many datagrams, as with Linux's
// UDP_GRO, is a format that every program would have to parse.

// A Message is one datagram of a batch, stored in the caller's memory.
type Message struct {
	// Buffers hold the bytes to send, in order, or provide space for received bytes. Received bytes
	// that do not fit are discarded.
	Buffers [][]byte
	// Addr is the destination, or the zero AddrPort for the peer of a connected socket. In a
	// received message it is the sender.
	Addr netip.AddrPort
	// Local is the local address: the destination of a received message, or the source of a message
	// to send. Sending a received message back therefore replies from the address that the peer
	// used. The zero value lets the transport choose the source, as [PacketConn] describes; in a
	// received message, it means that the destination was a multicast group. Only UDP uses Local,
	// and only together with Addr.
	Local netip.Addr

	N         int  // result: the number of bytes moved to or from Buffers
	Truncated bool // result: the datagram was longer than Buffers

	// Group is a result: the multicast group to which a received datagram was sent, or else zero.
	Group netip.Addr
}

// PopBatch starts receiving up to len(ms) datagrams. It completes as soon as at least one datagram
// is available. In the completion, N is the number of datagrams, and Batch returns ms to the
// caller. Pops and batches on one queue complete in submission order. Unlike a pending Pop, a
// pending PopBatch holds memory: the caller's buffers.
//
// On streams and memory queues, the completion reports EOPNOTSUPP. PopBatch fails like [LibOS.Pop],
// and with EINVAL if ms is empty.
func (l *LibOS) PopBatch(qd QD, ms []Message) (Token, error) { return l.submitBatch(qd, OpPop, ms) }

// PushBatch starts sending datagrams, in order. Datagrams of equal length to the same destination
// are sent as one GSO packet if the device supports it. In the completion, N is the number of
// datagrams sent, and an error refers to ms[N]. The push borrows ms and its buffers until it
// completes. In other respects it is like [LibOS.PopBatch].
func (l *LibOS) PushBatch(qd QD, ms []Message) (Token, error) { return l.submitBatch(qd, OpPush, ms) }

func (l *LibOS) submitBatch(qd QD, opcode Opcode, ms []Message) (Token, error) {
	if len(ms) == 0 {
		return 0, &Error{Op: opcode.String(), QD: qd, Err: syscall.EINVAL}
	}
	id, c, _, err := l.start(&Submission{Op: opcode, QD: qd, Batch: ms})
	if err == nil {
		c.t.Submit(&c.op)
	}
	return id, err
}
