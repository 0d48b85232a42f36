package tcpflow

import (
	"cmp"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/direct"
	"github.com/ringtail-net/ringtail/stack/internal/binding"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/congestion"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/ilist"
	"github.com/ringtail-net/ringtail/stack/internal/limit"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// An Owner is the socket of a flow.
type Owner interface {
	// Changed is called when a segment or a timer has changed the flow. If it returns false, the owner gets no more calls.
	Changed() (keep bool)
	// NextRead removes and returns the first read that waits, or returns nil if there is none or accept returns false for it.
	NextRead(accept func(*api.Op) bool) *api.Op
	// DidRead is called after each read, with the clock's time.
	DidRead(now int64)
	// Over is called when the connection may have ended or may only wait for a timer.
	Over()
	// Exhausted is called about once a second while the flow's peer is above its limit of memory.
	Exhausted()
}

// A Flow is a connection on Ringtail's TCP. It begins at the end of the handshake, and may outlive its owner.
type Flow struct {
	conn     tcpconn.Conn
	fs       *Set
	owner    Owner  // nil before the connection is accepted, and when a closed socket needs no more events
	number   uint64 // orders the flows, so that repeated runs send the same packets
	key      bridge.FlowKey
	inBucket *Flow        // the next flow of its bucket: see table
	nic      tcpip.NICID  // to which it is bound, or 0
	hold     binding.Hold // of its addresses

	path        bridge.Path    // its route is nil when the flow has ended
	rxBridge    *bridge.Bridge // on which packets of the peer may arrive; nil: to be checked
	epoch       uint64         // Set.epoch when these two were found
	resolvedAt  int64          // when the neighbour was last checked
	confirmedAt int64          // when the neighbour was last confirmed

	share      limit.Share // of its peer's memory
	inToAccept ilist.Node[Flow]
	inSmall    ilist.Node[Flow]

	timer   timers.Timer
	timerAt int64 // when the timer is due, or timers.Never

	isDue   bool // in Set.due
	changed bool // by a segment or the timer, since its owner was last notified
	blocked bool // it may have segments for which the device had no room
	owes    bool // an ACK is pending

	line   *line // in which it waits for the device, or nil
	inLine ilist.Node[Flow]

	reader        direct.Reader // the first read that waits, if the owner does not have it
	room          []byte        // the reader's memory, once it has bytes
	filled        int           // bytes in room
	lastTurnBytes int           // how many bytes the last read could have taken

	linger                    api.Linger
	handshakeIn, handshakeOut uint32 // segments
}

// Adopt gives a flow its owner.
func (f *Flow) Adopt(o Owner) { f.owner = o }

// State returns the state of the connection by gVisor's name.
func (f *Flow) State() tcp.EndpointState { return endpointStates[f.conn.State()] }

var endpointStates = [...]tcp.EndpointState{
	tcpconn.Established: tcp.StateEstablished, tcpconn.CloseWait: tcp.StateCloseWait, tcpconn.FinWait1: tcp.StateFinWait1,
	tcpconn.Closing: tcp.StateClosing, tcpconn.LastAck: tcp.StateLastAck, tcpconn.FinWait2: tcp.StateFinWait2,
	tcpconn.TimeWait: tcp.StateTimeWait, tcpconn.Closed: tcp.StateClose, tcpconn.Failed: tcp.StateError,
}

func (f *Flow) now() int64 { return f.fs.clock.Present() }

// LocalAddress returns the address of this end.
func (f *Flow) LocalAddress() tcpip.FullAddress {
	id := f.key.ID()
	return tcpip.FullAddress{NIC: f.nic, Addr: id.LocalAddress, Port: id.LocalPort}
}

// PeerAddress returns the address of the other end, and whether the flow is still connected to it.
func (f *Flow) PeerAddress() (peer tcpip.FullAddress, connected bool) {
	id := f.key.ID()
	return tcpip.FullAddress{NIC: f.nic, Addr: id.RemoteAddress, Port: id.RemotePort}, f.conn.State() < tcpconn.Closed
}

// ConnectError returns the result of the connect that has made the flow. It is an error if a reset has followed the handshake.
func (f *Flow) ConnectError() error {
	if f.conn.State() != tcpconn.Failed {
		return nil
	}
	if _, err := f.conn.Write(nil, f.now()); err != nil && err != syscall.EPIPE {
		return err
	}
	return syscall.ECONNRESET
}

// Info returns the state of the sender and the counters.
func (f *Flow) Info() gv.TCPInfo {
	s := f.conn.Stats()
	i := gv.TCPInfo{
		TCPInfo: api.TCPInfo{
			Timestamps: s.Timestamps, SACK: s.SACK, WindowScaling: s.WindowScaling, ECN: s.ECN,
			RTT: s.SRTT, RTTVar: s.RTTVar, RTO: s.RTO, MinRTT: cmp.Or(s.MinRTT, s.SRTT), // at first the handshake's
			MSS: s.MSS, Cwnd: s.Window / s.MSS, PeerWindow: s.PeerWindow, Retransmits: s.Retransmits, DeliveryRate: s.DeliveryRate,
			BytesUnsent: int64(s.Unsent), BytesUnacked: int64(f.conn.Unacked() - s.Unsent), BytesAcked: f.conn.Acked(), BytesReceived: s.Received,
		},
		SendQueue: f.conn.Unacked(), InFlight: s.InFlight, ReorderWindow: s.ReorderWindow,
		SegmentsIn: s.SegmentsIn + uint64(f.handshakeIn), SegmentsOut: s.SegmentsOut + uint64(f.handshakeOut),
		Timeouts: s.Timeouts, QueueDropped: s.Dropped, PacingRate: s.Rate, Congestion: s.Congestion, Phase: s.Phase,
	}
	if s.Threshold != congestion.NoThreshold {
		i.Ssthresh = s.Threshold / s.MSS
	}
	return i
}

// markChanged makes the flow send, and notify its owner, when TCP settles. So the segments of a burst share one ACK, and
// the ACKs of a burst make room for one long packet.
func (f *Flow) markChanged() {
	f.changed = true
	f.markDue()
}

func (f *Flow) markDue() {
	if !f.isDue {
		f.isDue, f.fs.due = true, append(f.fs.due, f)
	}
}

func (f *Flow) notify() {
	if f.owner != nil && !f.owner.Changed() {
		f.owner = nil
	}
}

// armTimer arms the timer if the deadline has become earlier. Most deadlines only become later, and the timer finds that
// out when it fires.
func (f *Flow) armTimer() {
	if at := f.conn.Deadline(); at < f.timerAt || at != f.timerAt && f.conn.InTimeWaitOrOrphaned() {
		if f.conn.InTimeWaitOrOrphaned() && !f.timer.IsTimeWait() {
			f.fs.makeRoomToWait()
		}
		f.timerAt = at
		f.timer.Set(at, f.conn.InTimeWaitOrOrphaned())
		f.reportIfOver()
	}
}

func (f *Flow) reportIfOver() {
	if f.owner != nil {
		f.owner.Over()
	}
}

func (f *Flow) expire() {
	now := f.now()
	if f.timerAt = timers.Never; f.conn.InTimeWaitOrOrphaned() {
		now = max(now, f.conn.Deadline()) // the timer is early if too many connections are in TIME-WAIT
	}
	if f.conn.Stalled(now) > 0 {
		f.followLevel() // a closed connection stays only while memory is not short
	}
	f.conn.Tick(now)
	f.markChanged()
}
