package fastpath

import (
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/seqnum"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// This file works around faults of gVisor's TCP (docs/upstream.md) by means of its own state. The functions are for
// established connections, also those without a Flow. AcceptLastBytes is also for FIN-WAIT-1 and FIN-WAIT-2. No other
// goroutine may use the endpoint meanwhile, except with the functions that lock it: they are for any state after the
// handshake. The functions do nothing if [Supported] returns an error.

// AcksUnsent reports whether an acknowledgement is for bytes that the endpoint has not sent.
func AcksUnsent(ep *tcp.Endpoint, ack seqnum.Value) bool {
	return errFieldPaths == nil && senderOf(ep).SndNxt.LessThan(ack)
}

// AcceptLastBytes lets gVisor accept what the peer sends at the end of the receive window. The window is announced in
// units, so its right edge can move back by less than one, and the peer may have sent up to the earlier edge. If less than
// a unit is left, gVisor announces 0, and drops these bytes and the acknowledgements behind them. AcceptLastBytes makes
// the window a whole unit with the same right edge, so what the host announces stays the same.
func AcceptLastBytes(ep *tcp.Endpoint) {
	if errFieldPaths != nil {
		return
	}
	size, at := receiveWindowOf(ep)
	if unit := seqnum.Size(1) << receiverOf(ep).RcvWndScale; 0 < *size && *size < unit {
		*at -= seqnum.Value(unit - *size)
		*size = unit
	}
}

// AllowFastRetransmit lets duplicate acknowledgements start a fast retransmit of the first segment of a connection, and
// with SACK also of the first one after a recovery (RFC 6675, section 5.1). gVisor first waits for the acknowledgement
// of one more byte. Without SACK that is right after a recovery (RFC 6582, section 3.2): the duplicates may be answers to
// retransmissions.
func AllowFastRetransmit(ep *tcp.Endpoint) {
	if errFieldPaths != nil {
		return
	}
	snd := senderOf(ep)
	r := &snd.FastRecovery
	isFirst := r.First == 0 && r.RescueRxt == r.Last // both change with the first recovery or timeout
	if !r.Active && r.Last == snd.SndUna-1 && (ep.SACKPermitted || isFirst) {
		r.Last--
	}
}

// SuspendKeepAlive stops the keep-alive probes of a connection that has data to send and waits for the peer's window.
// The window is probed by other means, and may stay closed for as long as the peer answers the probes (RFC 9293,
// section 3.8.6.1).
func SuspendKeepAlive(ep *tcp.Endpoint) {
	if errFieldPaths != nil {
		return
	}
	s := stateOf(ep)
	if s.snd.SndUna == s.snd.SndNxt && s.sendBuffer.SndBufUsed > 0 && *s.probeState == timerEnabled {
		*s.probes, *s.probeState = 0, timerOrphaned
	}
}

// SegmentSize returns the number of bytes in a full segment of a connection, or 0. gVisor returns 536 for TCP_MAXSEG.
func SegmentSize(ep *tcp.Endpoint) int {
	if errFieldPaths != nil {
		return 0
	}
	ep.LockUser()
	defer ep.UnlockUser()
	return senderOf(ep).MaxPayloadSize
}

// OutOfOrder returns the memory, in bytes, of the received segments that wait behind a gap.
func OutOfOrder(ep *tcp.Endpoint) int {
	if errFieldPaths != nil {
		return 0
	}
	ep.LockUser()
	defer ep.UnlockUser()
	return receiverOf(ep).PendingBufUsed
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
	if errFieldPaths != nil {
		return TimeWait{}
	}
	ep.LockUser()
	defer ep.UnlockUser()
	return TimeWait{receiverOf(ep).RcvNxt, ep.RecentTS, ep.SendTSOk, timeWaitTimerOf(ep)}
}
