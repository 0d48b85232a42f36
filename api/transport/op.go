package transport

import "github.com/ringtail-net/ringtail/api"

// Op is a call on a socket: a [Request], and once it is done a [Result].
//
// An API takes an op from [NewOp], fills in the request and Done, and calls Submit of a [Transport].
// From then on the op and the memory in Bufs belong to the transport, until it calls the method
// Complete, which calls Done. Then the API reads the result and calls the method Free. Until an op
// can be executed, a transport keeps it in an [OpList].
//
//   - Done is called exactly once, possibly inside Submit and possibly under the transport's lock.
//     It may record the result and wake a goroutine. It must not call Submit, block, or run code of
//     the user.
//   - User is for the API: the data that Done needs.
//   - Mark is for the transport: a number of its own, such as the position in a stream at which a
//     write ends.
type Op = api.Op

// NewOp returns an empty op. Only an API needs it, or a transport that submits ops to another one.
func NewOp() *Op { return api.NewOp() }

// Request is the half of an [Op] that the API fills in. [Kind] lists the fields that count.
//
//   - Kind, Network and Sock are the call and its socket.
//   - How, Backlog and Addr are arguments of the call.
//   - Opt is the option to set. In a query it is any value of the type to get, which the transport
//     replaces by the present value.
//   - Bufs are the bytes that a write sends, in order, or the memory that a read fills. The transport
//     does not change the slices themselves.
//   - Alloc is called by a read without Bufs when n > 0 bytes have arrived, with n ≤ Max if Max > 0.
//     The read fills the buffers that it returns. A datagram of length 0 needs no call. A read of a
//     stream may then move less than n bytes, and N counts them. Alloc is called under the
//     transport's lock, so it only allocates. A transport may also call it before the bytes have
//     arrived. If the read then gets none, a call with n = 0 takes the buffers back.
//   - Batch, if not nil, replaces Bufs: the datagrams that a write sends, or places for as many as
//     a read takes at once. Then N counts datagrams. Those before an error are moved. A transport
//     without batches fails with EOPNOTSUPP.
//   - Seq counts the ops of this socket and kind. A simulation orders ops that wait at the same
//     instant by the number of their socket, Kind and Seq.
//   - Label and Addr order ops of KindSocket, whose sockets have no number yet: first by Label, then
//     by Addr, the address that the socket will connect to or listen on. See [api.WithLabel].
//   - Whole, in a shutdown or a close, requires that the peer does not take a part of the stream for
//     all of it. The queue API sets it. The end of the stream comes after the writes that wait. A
//     close that cuts off a write resets the connection instead of ending the stream, once the peer
//     has received what was accepted.
type Request = api.Request

// Result is the half of an [Op] that the transport fills in.
//
//   - N counts the bytes that were moved, also before a failure or a cancel.
//   - Err is a [syscall.Errno] with a name that all systems have, an error that wraps one,
//     [net.ErrClosed], or the cause of a cancel.
//   - EOF is the end of a stream, with N = 0 and without an error.
//   - Truncated reports that a datagram was longer than the buffers or Max.
//   - From is the sender of a datagram.
//   - Local, Peer and NewSock are results of the kinds that name them.
type Result = api.Result

// Kind is the kind of an [Op]. Kinds have a fixed order, which the sequencer of a simulation uses:
// ops of one socket that wait at the same instant are executed in it.
type Kind = api.Kind

// The kinds, with the fields of [Request] that each uses → the fields of [Result] that it sets.
const (
	KindClose    Kind = api.KindClose    // Sock, Whole; pending ops of the socket end first, with net.ErrClosed
	KindCancel   Kind = api.KindCancel   // reserved for sequencers: a Cancel in the order of ops
	KindShutdown Kind = api.KindShutdown // Sock, How, Whole
	KindRead     Kind = api.KindRead     // Sock, Bufs or Alloc and Max, or Batch → N, From, EOF, Truncated
	KindWrite    Kind = api.KindWrite    // Sock, Bufs or Batch, Addr of a datagram if it is not for the peer → N
	KindAccept   Kind = api.KindAccept   // Sock → NewSock, Local, Peer
	KindBind     Kind = api.KindBind     // Sock, Addr → Local
	KindListen   Kind = api.KindListen   // Sock, Backlog
	KindConnect  Kind = api.KindConnect  // Sock, Addr → Local, Peer
	KindOption   Kind = api.KindOption   // Sock, Opt: sets the option
	KindQuery    Kind = api.KindQuery    // Sock, Opt → Opt: gets the option
	KindName     Kind = api.KindName     // Sock → Local, Peer (zero if not connected)
	KindJoin     Kind = api.KindJoin     // Sock, Addr: joins a multicast group
	KindLeave    Kind = api.KindLeave    // Sock, Addr: leaves it
	KindSocket   Kind = api.KindSocket   // Network, Opt if it is the limit of a memory queue, Addr and Label if known → NewSock
)

// Socket is a transport's handle of a socket. KindSocket and KindAccept return it in NewSock, and
// later ops have it in Sock. The APIs use only its method:
//
//	Number() uint64
//
// returns a number that differs between the sockets of one transport. The transport chooses it when
// it executes the op that makes the socket. So it does not depend on the order in which goroutines
// ran.
type Socket = api.Socket

// Ticket names one use of an [Op]. It outlives the op: a late cancel does nothing. The APIs take it
// by the method Ticket of the op, before Submit.
//
//	Op() *Op
//
// returns the op, or nil if it is completed. A transport calls it under the lock under which it
// calls Complete. So the op that it returns still belongs to the transport.
type Ticket = api.Ticket

// OpList is a list for the ops that wait in a transport, in the order of their submission. It
// allocates nothing, and removes an op from the middle without a search. An op is in one list at a
// time, and must be in none when it is completed.
//
// The zero OpList is empty. It must not be copied, and the transport's lock has to guard it. Its
// methods are Push, Pop, Front, Len, Remove and All.
type OpList = api.OpList
