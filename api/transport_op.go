package api

import (
	"fmt"
	"net/netip"
	"sync"
	"sync/atomic"
)

// A Kind is the call that an [Op] stands for.
type Kind uint8

// These are the kinds of ops. The comment of each kind lists the fields of [Request] that it uses,
// and after the arrow the fields of [Result] that it sets.
//
// The order of the kinds is part of the API: if several ops of one socket wait at the same instant,
// a simulation executes them in this order. There are two exceptions. The connect of a stream
// precedes the stream's shutdown, reads and writes, and the EOF of a shutdown with Whole follows
// the writes.
const (
	KindClose    Kind = iota + 1 // Sock, Whole; pending ops of the socket end first, with net.ErrClosed
	KindCancel                   // reserved for sequencers: a Cancel in the order of ops
	KindShutdown                 // Sock, How, Whole
	KindRead                     // Sock, Bufs or Alloc and Max, or Batch, WaitOnly → N, From, EOF, Truncated, Local if it is a group
	KindWrite                    // Sock, Bufs or Batch, Addr of a datagram if it is not for the peer → N
	KindAccept                   // Sock → NewSock, Local, Peer
	KindBind                     // Sock, Addr → Local
	KindListen                   // Sock, Backlog
	KindConnect                  // Sock, Addr → Local, Peer
	KindOption                   // Sock, Opt: sets the option
	KindQuery                    // Sock, Opt → Opt: gets the option
	KindName                     // Sock → Local, Peer (zero if not connected)
	KindJoin                     // Sock, Addr: joins a multicast group
	KindLeave                    // Sock, Addr: leaves it
	KindSocket                   // Network, Opt if it is the limit of a memory queue, Addr and Label if known → NewSock
)

var kindNames = [...]string{"", "close", "cancel", "shutdown", "read", "write", "accept", "bind", "listen", "connect",
	"option", "query", "name", "join", "leave", "socket"}

func (k Kind) String() string {
	if k > 0 && int(k) < len(kindNames) {
		return kindNames[k]
	}
	return fmt.Sprintf("Kind(%d)", uint8(k))
}

// A Socket is a transport's handle of a socket. KindSocket and KindAccept return it in NewSock, and
// later ops have it in Sock.
type Socket interface {
	// Number differs between the sockets of one transport. The transport chooses it when it executes
	// the op that makes the socket. So it does not depend on the order in which goroutines ran.
	Number() uint64
}

// An Op is a call on a socket: a [Request], and once it is done a [Result].
//
// An API takes an op from [NewOp], fills in the request and Done, and submits it to a [Transport]. From
// then on the op and the memory in Bufs belong to the transport, until it calls [Op.Complete]. Then
// the API reads the result and calls [Op.Free].
type Op struct {
	Request
	Result

	// Done is called exactly once, by Complete, possibly inside Submit and possibly under the
	// transport's lock. It may record the result and wake a goroutine. It must not call Submit,
	// block, or run the user's code.
	Done func(*Op)
	User any   // for the API: the data that Done needs
	Mark int64 // for the transport, such as the position in a stream at which a write ends

	link node[Op] // in an OpList of the transport
	gen  atomic.Uint64
	core atomic.Int32
}

// A Request is the half of an [Op] that an API fills in. [Kind] lists the fields that count.
type Request struct {
	Kind    Kind
	Network Network
	How     Shut
	Backlog int
	Sock    Socket
	Addr    netip.AddrPort

	// Opt is the option to set. In a query it is any value of the type to get, which the transport
	// replaces by the current value. The net API sets Broadcast, KeepAlive and ReuseAddr by itself,
	// and ignores errors from them.
	//
	// InterceptConfig makes a new socket receive the connections to other hosts. KindAccept then
	// returns sockets without a connection, with Local and Peer. KindConnect to Peer accepts the
	// connection, and KindClose refuses it.
	Opt Option

	// Bufs are the bytes that a write sends, in order, or the memory that a read fills. The transport
	// does not change the slices themselves.
	Bufs [][]byte

	// Alloc is called by a read without Bufs when n > 0 bytes have arrived. The read fills the
	// buffers that Alloc returns; a read on a stream may transfer fewer than n bytes. A datagram of
	// length 0 needs no call. Alloc is called under the transport's lock, so it must only allocate.
	// A transport may also call it before the bytes have arrived. If the read then receives none, a
	// call with n = 0 takes the buffers back.
	//
	// With Alloc, an idle connection that has a pending read holds no receive memory.
	Alloc func(op *Op, n int) [][]byte
	Max   int // if positive, the limit of that n

	// Batch, if not nil, replaces Bufs: the datagrams that a write sends, or places for as many as a
	// read takes at once. A read sets their Addr, Local, Group, N and Truncated, a write sets their N.
	// A transport without batches fails with EOPNOTSUPP.
	Batch []Message

	// Seq counts the ops of this socket and kind. A simulation orders ops that wait at the same instant
	// by the number of their socket, Kind and Seq.
	Seq uint64

	// Label orders ops of KindSocket, whose sockets have no number yet: see WithLabel. Those of one
	// label are ordered by Addr, the address that the socket will connect to or listen on.
	Label string

	// Whole, in a shutdown or close, requires that the peer cannot mistake a truncated stream for a
	// complete one. The queue API sets it. EOF is sent after the pending writes. A close that
	// aborts a write resets the connection instead of sending EOF, once the peer has received the
	// bytes that were accepted. An immediate reset would also discard the writes that have completed.
	Whole bool

	// WaitOnly, in a read of a connected stream, makes the op complete as soon as a read would not
	// block. It leaves the data, the EOF and the connection's error to the next read. Bufs is one
	// empty slice.
	WaitOnly bool
}

// A Result is the half of an [Op] that a transport fills in. [Kind] lists the fields that count.
type Result struct {
	N int // bytes moved, also before a failure or a cancel; with Batch, datagrams

	// Err is a syscall.Errno with a name that all systems have, an error that wraps one, net.ErrClosed,
	// or the cause of a cancel.
	Err error

	EOF       bool // the end of a stream, with N = 0 and without an error
	Truncated bool // the datagram was longer than the buffers or Max

	From    netip.AddrPort // the sender of a datagram
	Local   netip.AddrPort
	Peer    netip.AddrPort
	NewSock Socket
}

var ops = sync.Pool{New: func() any { return new(Op) }}

// NewOp returns an empty op, from a pool. Only an API needs it, or a transport that submits ops to
// another one.
func NewOp() *Op { return ops.Get().(*Op) }

// Free returns the op to the pool. The op is done, or was never submitted. Its tickets become void.
func (o *Op) Free() {
	o.reset()
	ops.Put(o)
}

func (o *Op) reset() {
	o.gen.Add(1)
	// Clear the fields separately, because a single assignment would copy the op via the stack.
	o.Request = Request{}
	o.Result = Result{}
	o.Done = nil
	o.User = nil
	o.Mark = 0
}

// Ticket returns the name by which this use of the op can be canceled. Call it
// before Submit: afterwards the op may be done, and in use for another call.
func (o *Op) Ticket() Ticket { return Ticket{o, o.gen.Load()} }

// SetCore records which core of a transport has the op, for [Ticket.Core].
func (o *Op) SetCore(core int) {
	if int(o.core.Load()) != core { // an atomic store is much slower than a load
		o.core.Store(int32(core))
	}
}

// Complete ends the op, for the transport: it makes the tickets of the op void and calls Done. Done may
// free the op. So the transport removes it from its lists first, and does not touch it afterwards.
func (o *Op) Complete() {
	o.gen.Add(1)
	o.Done(o)
}

// A Ticket names one use of an [Op], for [Transport].Cancel. It outlives the op: a late cancel does
// nothing.
type Ticket struct {
	op  *Op
	gen uint64
}

// Core returns the core that [Op.SetCore] has recorded, or an arbitrary number if the op is
// completed. It needs no lock. A transport with one lock per core must hold this core's lock when
// it calls Op.
func (t Ticket) Core() int {
	if t.op == nil {
		return 0
	}
	return int(t.op.core.Load())
}

// Op returns the op, or nil if it is completed. Only the transport calls it, under the lock under
// which it calls Complete. So the op that it returns still belongs to the transport.
func (t Ticket) Op() *Op {
	if t.op == nil || t.op.gen.Load() != t.gen {
		return nil
	}
	return t.op
}
