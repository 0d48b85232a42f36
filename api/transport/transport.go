// Package transport collects the names from package api that are needed to implement a transport:
// the layer that executes the socket operations of the queue API and the net API. Programs that
// only use the two APIs do not need this package.
//
// The types are aliases, so a *transport.Op is an *api.Op. Their contract is documented in package
// api, starting at [api.Transport]. The example is a complete transport.
package transport

import "github.com/ringtail-net/ringtail/api"

// Transport executes ops. Turner, Patient, Batcher, Poster, Timers with its Timer, and NetSockets are
// its optional interfaces.
type (
	Transport  = api.Transport
	Turner     = api.Turner
	Patient    = api.Patient
	Batcher    = api.Batcher
	Poster     = api.Poster
	Timers     = api.Timers
	Timer      = api.Timer
	NetSockets = api.NetSockets
)

// Driver is another name of [Turner].
//
// Deprecated: Use Turner. A driver opens devices.
type Driver = api.Turner

// An Op is a Request and a Result, with a Kind, Socket, Network, Shut, Option or Message in them. A
// Ticket names an op, and an OpList holds it.
type (
	Op      = api.Op
	Request = api.Request
	Result  = api.Result
	Kind    = api.Kind
	Socket  = api.Socket
	Network = api.Network
	Shut    = api.Shut
	Option  = api.Option
	Message = api.Message
	Ticket  = api.Ticket
	OpList  = api.OpList
)

// The values of [api.Kind], [api.Network] and [api.Shut].
const (
	KindClose    = api.KindClose
	KindCancel   = api.KindCancel
	KindShutdown = api.KindShutdown
	KindRead     = api.KindRead
	KindWrite    = api.KindWrite
	KindAccept   = api.KindAccept
	KindBind     = api.KindBind
	KindListen   = api.KindListen
	KindConnect  = api.KindConnect
	KindOption   = api.KindOption
	KindQuery    = api.KindQuery
	KindName     = api.KindName
	KindJoin     = api.KindJoin
	KindLeave    = api.KindLeave
	KindSocket   = api.KindSocket

	TCP    = api.TCP
	TCP4   = api.TCP4
	TCP6   = api.TCP6
	UDP    = api.UDP
	UDP4   = api.UDP4
	UDP6   = api.UDP6
	ICMP4  = api.ICMP4
	ICMP6  = api.ICMP6
	Memory = api.Memory

	ShutRead  = api.ShutRead
	ShutWrite = api.ShutWrite
)

// The errors of [api.Turner].
var (
	ErrBusy     = api.ErrBusy
	ErrDeadlock = api.ErrDeadlock
)

// NewOp calls [api.NewOp].
func NewOp() *Op { return api.NewOp() }

// NewMemory calls [api.NewMemory].
func NewMemory() Transport { return api.NewMemory() }
