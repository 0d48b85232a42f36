package stack

import (
	"net"
	"net/netip"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/draining"
	"github.com/ringtail-net/ringtail/stack/internal/binding"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/gvtcp"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"github.com/ringtail-net/ringtail/stack/internal/tcpflow"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/waiter"
)

// A stream is the TCP of one socket. On Ringtail's TCP that is a *tcpflow.Endpoint until the handshake has succeeded, and then a
// *tcpflow.Flow. On gVisor's it is a *gvtcp.Conn. engine.newEndpointSocket decides.
type stream interface {
	State() tcp.EndpointState
	LocalAddress() tcpip.FullAddress
	PeerAddress() (peer tcpip.FullAddress, connected bool)
	ConnectError() error
	Info() gv.TCPInfo

	ReadOp(*api.Op) (done bool)
	Unread() int
	WriteFrom(opbuf.Source) (int, error)
	Acked() int64
	HasUnacked() bool

	SetOption(api.Option) error
	Option(api.Option) (api.Option, error)
	Linger() api.Linger

	Shutdown(api.Shut) error
	RefuseData()
	Reset(error)
	Release()
	Orphan() (reportsEnd bool)
	AwaitAcks() (unacked bool)
	AwaitFinAck()
	Reclaim()
}

// connection is the byte stream of a TCP socket: the order of its reads and writes, its shutdown and its close. It is the kind
// of the socket from the end of the handshake on. In a datagram socket it stays empty.
type connection struct {
	s           *socket
	ackedWrites *ackedWrites // if writes complete when they are acknowledged; else nil
	linger      lingering
	idleAt      int64    // when it is idle unless it is used again, on the clock: see isIdle
	shut        api.Shut // the directions that were shut down
	finPending  bool     // the FIN follows the writes that wait
	unfinished  bool     // it was closed while a write was incomplete, and ends with a reset
	dialed      bool     // a handshake has been started, and no connect has returned its result yet
	connected   bool     // it is, or was, connected
	coalescing  bool     // in engine.writers.coalescing
	swept       bool     // it is closed, and only a sweep finds out that it is over: see peers

	finWaitBegun bool // a drain waits for the ACK of the FIN, until idleAt

	binding     *binding.Binding // nil unless the socket was bound
	stream      stream
	writing     writing
	afterFin    waitList   // writes submitted after a shutdown with finPending: they fail in their order
	countedPeer netip.Addr // of an accepted connection: the peer, by which Limits.ConnsPerPeer counts it
}

var (
	_ tcpflow.Owner  = (*connection)(nil)
	_ gvtcp.Listener = (*connection)(nil)
)

// begin makes the socket a connection on a stream.
func (c *connection) begin(s stream) { c.stream, c.connected, c.s.kind = s, true, c }

// adopt makes the socket a connection on a flow.
func (c *connection) adopt(f *tcpflow.Flow) {
	c.s.flow = f
	c.begin(f)
	f.Adopt(c)
}

func (c *connection) execute(op *api.Op) {
	s := c.s
	if op.Kind != api.KindWrite && op.Kind != api.KindRead {
		c.endCoalescing()
	}
	switch op.Kind {
	case api.KindRead:
		c.endReader()
		s.start(&s.reads, op, c.read)
	case api.KindWrite:
		c.executeWrite(op)
	case api.KindConnect:
		switch {
		case !c.dialed:
			finish(op, syscall.EISCONN)
		case s.connects.Len() > 0:
			finish(op, syscall.EALREADY)
		default: // the first connect was cancelled
			s.start(&s.connects, op, c.endConnect)
		}
	case api.KindBind:
		finish(op, syscall.EISCONN)
	case api.KindListen:
		if s.e.drain.begun {
			finish(op, net.ErrClosed)
		} else {
			finish(op, syscall.EINVAL)
		}
	case api.KindShutdown:
		c.executeShutdown(op)
	case api.KindOption:
		finish(op, s.setOption(op.Opt, c.setOption))
	case api.KindQuery:
		s.query(op, c.option)
	case api.KindName:
		s.names(op)
		finish(op, nil)
	case api.KindJoin, api.KindLeave:
		finish(op, syscall.EPROTO)
	case api.KindClose:
		c.executeClose(op)
	default:
		finish(op, syscall.EINVAL)
	}
}

func (c *connection) serve() {
	c.s.progress(&c.s.connects, c.endConnect)
	c.serveBytes()
}

// serveBytes executes the reads and writes that wait, and the shutdown or the close that waits for them.
func (c *connection) serveBytes() {
	c.endReader()
	c.s.progress(&c.s.reads, c.read)
	c.progressWrites()
	c.completeAcked()
	c.endWrites()
}

// endConnect puts the result of a handshake that has ended into op.
func (c *connection) endConnect(op *api.Op) (done bool) {
	c.dialed = false
	if op.Err = c.stream.ConnectError(); op.Err == nil {
		c.idleAfter(draining.IdleAfter)
		c.s.names(op)
	}
	return true
}

// read executes api.KindRead. It returns false if the op has to wait.
func (c *connection) read(op *api.Op) (done bool) {
	if c.stream.ReadOp(op) {
		return true
	}
	if op.EOF = c.connected && c.shut&api.ShutRead != 0; op.EOF {
		c.shutReceive()
	}
	return op.EOF
}

// endReader completes the reader of a flow, or puts its op into the list of reads, which is empty until then. It is called
// before that list is used.
func (c *connection) endReader() {
	if f := c.s.flow; f != nil && f.HasReader() {
		if op := f.EndReader(); op != nil {
			c.s.reads.Push(op)
		}
	}
}

// cancel ends an op if the connection has it, and reports whether the op is complete. Otherwise the op is in a list of the socket.
func (c *connection) cancel(t api.Ticket, cause error) (done bool) {
	if c.linger.op == t.Op() {
		c.endLinger(cause)
		return true
	}
	c.endReader()
	c.endCoalescing() // executes the writes that were submitted before the cancel: the op may be complete then
	op := t.Op()
	switch {
	case op == nil:
		return true
	case c.ackedWrites != nil && c.ackedWrites.waiting.Remove(op):
		finish(op, cause)
		return true
	case c.writing.op == op:
		c.writing = writing{}
	}
	return false
}

func (c *connection) state() tcp.EndpointState { return c.stream.State() }

func (c *connection) addresses() (local, peer netip.AddrPort) {
	if a, connected := c.stream.PeerAddress(); connected {
		peer = c.s.name(a)
	}
	return c.s.name(c.stream.LocalAddress()), peer
}

func (c *connection) addStats(s *ConnStats) {
	i := c.stream.Info()
	s.State, s.RecvQueue, s.SendQueue = c.state().String(), c.stream.Unread(), i.SendQueue
	s.RTT, s.RTTVar, s.RTO, s.MinRTT, s.ReorderWindow = i.RTT, i.RTTVar, i.RTO, i.MinRTT, i.ReorderWindow
	s.Cwnd, s.Ssthresh, s.InFlight, s.PeerWindow = i.Cwnd, i.Ssthresh, i.InFlight, i.PeerWindow
	s.SegmentsIn, s.SegmentsOut, s.Retransmits, s.Timeouts, s.QueueDropped = i.SegmentsIn, i.SegmentsOut, i.Retransmits, i.Timeouts, i.QueueDropped
	s.Congestion, s.Phase, s.PacingRate, s.DeliveryRate = i.Congestion, i.Phase, i.PacingRate, i.DeliveryRate
}

func (c *connection) setOption(o api.Option) error {
	switch o := o.(type) {
	case api.PushCompletion:
		return c.setCompletion(o)
	case api.InterceptConfig:
		return syscall.EINVAL
	}
	return c.stream.SetOption(o)
}

func (c *connection) option(o api.Option) (api.Option, error) {
	switch o.(type) {
	case api.PushCompletion:
		if c.ackedWrites != nil {
			return api.Acked, nil
		}
		return api.Accepted, nil
	case api.TCPInfo:
		return c.info(), nil
	}
	return c.stream.Option(o)
}

func (c *connection) info() (i api.TCPInfo) {
	if c.connected {
		i = c.stream.Info().TCPInfo
	}
	switch state := c.state(); state {
	case tcp.StateInitial, tcp.StateBound, tcp.StateConnecting, tcp.StateError: // only gVisor has these
		i.State = tcp.StateClose.String()
	default:
		i.State = state.String()
	}
	return i
}

// NotifyEvent implements gvtcp.Listener.
func (c *connection) NotifyEvent(waiter.EventMask) { c.s.wake() }

// DidRead implements gvtcp.Listener and tcpflow.Owner.
func (c *connection) DidRead(now int64) { c.idleAt = now + int64(draining.IdleAfter) }

// Changed implements tcpflow.Owner. It wakes the socket if an op that waits can continue.
func (c *connection) Changed() (keep bool) {
	s, f := c.s, c.s.flow
	if (s.reads.Len() > 0 || f.HasEmptyReader()) && f.IsReadable() || s.writes.Len() > 0 && f.IsWritable() ||
		c.ackedWrites != nil && c.ackedWrites.waiting.Len() > 0 || c.linger.op != nil || c.unfinished {
		s.wake()
		return true
	}
	return !s.closed || s.listed.IsListed()
}

// NextRead implements tcpflow.Owner.
func (c *connection) NextRead(accept func(*api.Op) bool) *api.Op {
	if op := c.s.reads.Front(); op == nil || !accept(op) {
		return nil
	}
	return c.s.reads.Pop()
}

// Over implements tcpflow.Owner.
func (c *connection) Over() { c.s.e.peers.removeIfOver(c.s) }

// Exhausted implements tcpflow.Owner.
func (c *connection) Exhausted() { reclaim(c.s) }
