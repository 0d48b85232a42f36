package tcpconn

import (
	"math"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/congestion"
)

// A Conn is one end of a connection. Only one goroutine at a time may use it, and it must not be copied after Init.
type Conn struct {
	Options

	state      State
	timestamps bool // both ends have agreed on them
	sack       bool // likewise
	refuses    bool // the program reads no more, so new bytes reset the connection
	orphan     bool // the program has closed it
	resetDue   bool
	probeDue   bool   // a segment that only asks for an acknowledgement: a keep-alive or a window probe
	clockZero  uint32 // the timestamp at time 0
	err        error  // why it has failed, until a call has returned that
	softErr    error  // see [Conn.Unreachable]

	snd sender
	rcv receiver

	heardAt     int64 // when the last acceptable segment came
	challengeAt int64 // the earliest time for another challenge
	endAt       int64 // when TIME-WAIT ends, or the FIN-WAIT-2 of an orphan
	keepAlive   keepAlive

	counters Counters
	shared   *Shared
}

// Never is a time that does not come, and a position that no stream reaches.
const Never = math.MaxInt64

// A Handshake is what both ends have agreed on.
type Handshake struct {
	SendNext, ReceiveNext     uint32 // the sequence numbers after the SYNs
	SendWindow, ReceiveWindow int    // in bytes
	SendScale, ReceiveScale   uint8  // of the windows that the peer, and this end, advertise
	MSS                       int    // the longest segment that both ends allow, in bytes, with its options
	PathMSS                   int    // see [Conn.SetPathMSS]; 0: no limit
	SACK, Timestamps, ECN     bool
	EchoesCE                  bool          // the peer may use ECN, even if this end does not
	ClockZero                 uint32        // this end's timestamp at time 0; it counts milliseconds
	PeerTimestamp             uint32        // the last one
	RTT                       time.Duration // 0: unknown
	Timeouts                  int           // how often the SYN was repeated after a timeout
	OwesAck                   bool          // the peer's SYN is not acknowledged yet
	Congestion                string        // one of congestion.Names
}

// Options may be changed at any time.
type Options struct {
	// ReadBuffer bounds the bytes that are received and not read, and so the window. WriteBuffer bounds those that are
	// written and not acknowledged. The connection enlarges each, up to its maximum, if its path needs that.
	ReadBuffer, WriteBuffer       int
	MaxReadBuffer, MaxWriteBuffer int
	// UnsentLimit bounds the bytes that are written and not sent. Zero: the connection chooses, if MaxWriteBuffer is set.
	UnsentLimit int

	// UserTimeout ends the connection if no written byte is acknowledged for so long (RFC 5482). Zero: after
	// a quarter of an hour, but not while the peer answers the probes of its closed window.
	UserTimeout time.Duration
	// Nagle makes a short segment wait while another short one is unacknowledged (RFC 9293, section 3.7.4 and
	// appendix A.3).
	Nagle    bool
	Pressure Pressure
}

// Pressure is how scarce memory is.
type Pressure uint8

const (
	// Scarce makes new windows small. The peer may still fill a window that it has got.
	Scarce Pressure = iota + 1
	// Exhausted also makes writes wait, and drops received bytes, beyond a small buffer.
	Exhausted
	// Critical makes that buffer as small as a stream can work with.
	Critical
)

const (
	// The sizes of buffers under pressure, in bytes: see [Conn.smallBuffer].
	smallBuffer, leastBuffer = 32 << 10, 4 << 10

	// Buffers for a near peer grow only to nearBuffer bytes. That is enough for 4 Gbit/s, and a larger buffer would not
	// fit the processor's cache.
	nearRTT    = 2 * time.Millisecond
	nearBuffer = 1 << 20
)

// grown returns the new size of a buffer, in bytes: wanted, within most and the bound for a near peer. It never shrinks.
func grown(size int, wanted int64, most int, rtt time.Duration) int {
	if rtt <= nearRTT {
		most = min(most, nearBuffer)
	}
	return max(size, int(min(wanted, int64(most))))
}

// State is a state of RFC 9293, section 3.3.2.
type State uint8

// The states. Failed is CLOSED after a reset or a timeout.
const (
	Established State = iota
	CloseWait
	FinWait1
	Closing
	LastAck
	FinWait2
	TimeWait
	Closed
	Failed
)

// Init makes c an established connection. It adds its counts to shared.
func (c *Conn) Init(h Handshake, o Options, shared *Shared, now int64) {
	*c = Conn{} // a literal with fields would take as much of the stack
	c.Options, c.timestamps, c.sack, c.clockZero = o, h.Timestamps, h.SACK, h.ClockZero
	c.heardAt, c.endAt, c.shared = now, Never, shared
	c.rcv.init(h, &shared.spares, now)
	c.snd.init(h, &shared.spares)
	if h.Timeouts > 1 { // a single timeout may only show a long RTT (RFC 6928, section 2)
		c.snd.path.Window = c.snd.path.MSS
	}
	c.SetCongestion(h.Congestion, now)
	if h.Timeouts > 0 && h.RTT == 0 {
		c.snd.path.RTO = 3 * time.Second // RFC 6298, section 5.7
	}
	if h.OwesAck {
		c.rcv.ack = AckNow
	}
}

// SetCongestion replaces the congestion control. It returns false if the name is unknown.
func (c *Conn) SetCongestion(name string, now int64) bool {
	s := &c.snd
	control := congestion.New(name, &s.path, uint32(s.first), now)
	if control == nil {
		return false
	}
	s.control, s.controlName, s.recovery.mayUndo = control, name, false
	if s.recovery.state != open {
		control.Changed(&s.path, congestion.Loss, now)
	}
	return true
}

// State returns the state.
func (c *Conn) State() State { return c.state }

// IsOver reports whether the connection has ended, and has nothing left to send. Received bytes can still be read.
func (c *Conn) IsOver() bool { return c.state >= Closed && !c.resetDue && c.rcv.ack == NoAck }

// OnlyWaits reports whether the connection is in TIME-WAIT, or is a closed one that waits for the peer's FIN. Its deadline
// is its end then. An owner that has too many such connections may call Tick with that time at once.
func (c *Conn) OnlyWaits() bool { return c.endAt != Never }

// CloseWrite sends a FIN after the written bytes.
func (c *Conn) CloseWrite(now int64) {
	switch c.state {
	case Established:
		c.state = FinWait1
	case CloseWait:
		c.state = LastAck
	default:
		return
	}
	c.snd.beginWaiting(now)
	c.snd.fin = c.snd.end
}

// Refuse makes any more bytes from the peer reset the connection (RFC 1122, section 4.2.2.13).
func (c *Conn) Refuse() { c.refuses = true }

// Refuses reports whether Refuse or Close was called.
func (c *Conn) Refuses() bool { return c.refuses }

// Close ends the program's use of the connection. It sends a FIN after the written bytes, or a reset if received ones were
// not read (RFC 2525, section 2.17).
func (c *Conn) Close(now int64) {
	if c.Unread() > 0 {
		c.Abort(syscall.ECONNABORTED)
	}
	c.refuses, c.orphan = true, true
	c.CloseWrite(now)
	if c.state == FinWait2 {
		c.endAt = now + int64(timeWait)
	}
}

// Abort drops all bytes, and resets the connection unless the peer has ended it too.
func (c *Conn) Abort(err error) {
	if c.state < TimeWait {
		c.fail(err)
		c.resetDue = true
	}
	c.rcv.drop(max(c.rcv.end, c.rcv.next))
}

func (c *Conn) fail(err error) {
	c.end(Failed)
	c.err, c.rcv.ack = err, NoAck
}

// end drops all but the bytes that can be read.
func (c *Conn) end(state State) {
	c.state, c.endAt = state, Never
	c.snd.discard()
	c.rcv.dropGaps()
}

// takeError returns why the connection has failed, once. Later calls get the other error, as on Linux.
func (c *Conn) takeError(other error) error {
	err := c.err
	if c.err = nil; err == nil {
		return other
	}
	return err
}

// finAcked changes the state when the peer has acknowledged the FIN.
func (c *Conn) finAcked(now int64) {
	switch c.state {
	case FinWait1:
		if c.state = FinWait2; c.orphan {
			c.endAt = now + int64(timeWait)
		}
	case Closing:
		c.beginTimeWait(now)
	case LastAck:
		c.end(Closed)
	}
}

// finReceived changes the state when all bytes before the peer's FIN have arrived.
func (c *Conn) finReceived(now int64) {
	switch c.state {
	case Established:
		c.state = CloseWait
	case FinWait1:
		c.state = Closing
	case FinWait2:
		c.beginTimeWait(now)
	}
}

func (c *Conn) beginTimeWait(now int64) {
	c.end(TimeWait)
	c.endAt = now + int64(timeWait)
}

// EndTimeWait closes a connection that is in TIME-WAIT and has used timestamps, and reports whether
// it did. PAWS then protects a new connection with the same addresses from late segments.
func (c *Conn) EndTimeWait() bool {
	if c.state != TimeWait || !c.timestamps {
		return false
	}
	c.end(Closed)
	return true
}

// SendNext returns the sequence number that follows everything that was sent (SND.NXT).
func (c *Conn) SendNext() uint32 { return uint32(c.snd.next) }

// timestamp returns this end's timestamp at a time.
func (c *Conn) timestamp(now int64) uint32 { return c.clockZero + uint32(now/int64(time.Millisecond)) }
