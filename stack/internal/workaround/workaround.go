// Package workaround corrects faults of gVisor's TCP (docs/internals/upstream.md) by means of its own state. It is for connections
// that stay with gVisor. [SetRouteTable] is the exception: every host uses it.
//
//	workaround.AcceptLastBytes(ep) // before the endpoint gets a segment
//
// Note: no other goroutine may use the endpoint meanwhile, and it has to be established. AcceptLastBytes is also for
// FIN-WAIT-1 and FIN-WAIT-2. The functions that lock the endpoint are for any state after the handshake.
package workaround

import (
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// AcksUnsent reports whether an acknowledgement is for bytes that the endpoint has not sent.
func AcksUnsent(ep *tcp.Endpoint, ack seqnum.Value) bool {
	return errLayout == nil && sender.of(ep).SndNxt.LessThan(ack)
}

// AcceptLastBytes lets gVisor accept what the peer sends at the end of the receive window. The window is announced in
// units, so its right edge can move back by less than one, and the peer may have sent up to the earlier edge. If less than
// a unit is left, gVisor announces 0, and drops these bytes and the acknowledgements behind them. AcceptLastBytes makes
// the window a whole unit with the same right edge, so what the host announces stays the same.
func AcceptLastBytes(ep *tcp.Endpoint) {
	if errLayout != nil {
		return
	}
	size, at := window.of(ep), windowStart.of(ep)
	if unit := seqnum.Size(1) << receiver.of(ep).RcvWndScale; 0 < *size && *size < unit {
		*at -= seqnum.Value(unit - *size)
		*size = unit
	}
}

// AllowFastRetransmit lets duplicate acknowledgements start a fast retransmit of the first segment of a connection, and
// with SACK also of the first one after a recovery (RFC 6675, section 5.1). gVisor first waits for the acknowledgement
// of one more byte. Without SACK that is right after a recovery (RFC 6582, section 3.2): the duplicates may be answers to
// retransmissions.
func AllowFastRetransmit(ep *tcp.Endpoint) {
	if errLayout != nil {
		return
	}
	snd := sender.of(ep)
	r := &snd.FastRecovery
	isFirst := r.First == 0 && r.RescueRxt == r.Last // both change with the first recovery or timeout
	if !r.Active && r.Last == snd.SndUna-1 && (ep.SACKPermitted || isFirst) {
		r.Last--
	}
}

// A Connection is the part of a connection's state that gVisor's TCP_INFO lacks. The zero value means that it is unknown.
type Connection struct {
	Unacked, Next                   seqnum.Value // SND.UNA and SND.NXT
	MSS, PeerWindow                 int          // in bytes
	Timestamps, SACK, WindowScaling bool
}

// ConnectionOf returns the state of a connection.
func ConnectionOf(ep *tcp.Endpoint) Connection {
	if errLayout != nil {
		return Connection{}
	}
	ep.LockUser()
	defer ep.UnlockUser()
	snd := sender.of(ep)
	return Connection{
		Unacked: snd.SndUna, Next: snd.SndNxt, MSS: snd.MaxPayloadSize, PeerWindow: int(snd.SndWnd),
		Timestamps: ep.SendTSOk, SACK: ep.SACKPermitted, WindowScaling: snd.SndWndScale > 0 || receiver.of(ep).RcvWndScale > 0,
	}
}

// OutOfOrder returns the memory, in bytes, of the received segments that wait behind a gap.
func OutOfOrder(ep *tcp.Endpoint) int {
	if errLayout != nil {
		return 0
	}
	ep.LockUser()
	defer ep.UnlockUser()
	return receiver.of(ep).PendingBufUsed
}

// A TimeWait is what is left of a connection in TIME-WAIT.
type TimeWait struct {
	Next          seqnum.Value // follows the peer's FIN
	Timestamp     uint32       // the peer's last one
	HasTimestamps bool
	Timer         tcpip.Timer // ends the state; may be nil
}

// TimeWaitOf returns the state of a connection in TIME-WAIT.
func TimeWaitOf(ep *tcp.Endpoint) TimeWait {
	if errLayout != nil {
		return TimeWait{}
	}
	ep.LockUser()
	defer ep.UnlockUser()
	return TimeWait{receiver.of(ep).RcvNxt, ep.RecentTS, ep.SendTSOk, *timeWaitTimer.of(ep)}
}
