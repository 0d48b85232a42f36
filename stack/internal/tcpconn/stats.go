package tcpconn

import (
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/congestion"
)

// Counters count for one connection, or for all of a host. A GSO packet counts as one segment.
type Counters struct {
	SegmentsIn, SegmentsOut uint64
	Retransmits, Timeouts   uint64
	Dropped                 uint64 // received segments for which the buffer had no room
}

// Totals count for all connections of a host.
type Totals struct {
	Counters
	Resets                         uint64 // received ones
	Recoveries, Undone, TailProbes uint64
}

// Shared is what the connections of a host have in common. They are used by one goroutine at a time. The zero value works.
type Shared struct {
	Totals
	spares spares
}

// Stats is a snapshot of a connection.
type Stats struct {
	Counters
	congestion.Path // its RTO is with the backoff
	Congestion      string
	Phase           string // "recovery", "timeout", or that of the congestion control
	RTTVar          time.Duration
	ReorderWindow   time.Duration
	PeerWindow      int   // in bytes
	DeliveryRate    int64 // in bytes a second
	Unsent          int   // written bytes that were never sent
	Received        int64 // bytes that have arrived in order

	Timestamps, SACK bool   // both ends have agreed on them
	WindowScaling    bool   // either end scales its window
	ECN              bool   // both ends have agreed on it
	CEMarks          uint64 // received segments that a router has marked as congested; a GRO packet counts as one
}

// Stats returns a snapshot.
func (c *Conn) Stats() Stats {
	s := &c.snd
	st := Stats{
		Counters: c.counters, Path: s.path, Congestion: s.controlName,
		Phase:  [...]string{open: s.control.Phase(), recovering: "recovery", timedOut: "timeout"}[s.recovery.state],
		RTTVar: s.rtt.variation, ReorderWindow: s.reorderWindow(), PeerWindow: int(max(s.edge-s.acked, 0)), DeliveryRate: s.delivery.last,
		Unsent: min(s.unsent(), s.size()), Received: min(c.rcv.next, c.rcv.fin) - c.rcv.first,
		Timestamps: c.timestamps, SACK: c.sack, WindowScaling: s.scale > 0 || c.rcv.scale > 0,
	}
	st.ECN, st.CEMarks = c.snd.ecn.ect != NotECT, uint64(c.rcv.ecn.marks)
	st.RTO = s.rtt.timeout(&s.path)
	return st
}

// The sizes of a record, a transmission, the number of a record and a span, in bytes.
const recordSize, transmissionSize, numberSize, spanSize = 72, 16, 8, 16

// Memory returns how many bytes of the heap the connection holds beside the Conn itself: whole chunks, however few of
// their bytes are in use, and the records of segments in flight and of gaps. It is 0 for an idle connection.
func (c *Conn) Memory() int {
	b := &c.snd.board
	return c.snd.held + c.rcv.held + cap(c.rcv.spans)*spanSize +
		(cap(b.records.all)-len(b.one))*recordSize + cap(b.resent.all)*transmissionSize + cap(b.toResend.all)*numberSize
}

// Stalled returns for how long the peer has acknowledged none of the bytes that wait, or not the FIN. It is 0 if nothing waits.
func (c *Conn) Stalled(now int64) time.Duration {
	if c.state >= TimeWait || !c.snd.isWaiting() {
		return 0
	}
	return time.Duration(now - c.snd.progressAt)
}
