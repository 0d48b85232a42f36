// Package tcpflow runs Ringtail's TCP on one core. It joins the state machines of package tcpconn to routes, ports, timers and
// the memory limits. An [Endpoint] is a socket that dials or listens, and a [Flow] is a connection. A [Set] has those of a core:
// it finds the flow, the handshake or the listener of a segment, and sends the ACKs that are pending. Package stack uses it like this:
//
//	set.Init(cfg)
//	set.Start(defaults)
//	br.SetFlows(&set) // the bridge passes segments to Receive
//	…
//	err := set.NewEndpoint().Dial(to, socket) // later calls socket.Established(f)
//	…
//	f.Adopt(socket)
//	f.WriteFrom(opbuf.NewSource(bufs))
//	set.Send(tcpconn.AckLater) // at the end of a turn
//
// Everything here runs under the lock of the core's turn, unless its comment says otherwise.
package tcpflow

import (
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/ringtail-net/ringtail/internal/adjacent"
	"github.com/ringtail-net/ringtail/stack/internal/binding"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/ilist"
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
	"github.com/ringtail-net/ringtail/stack/internal/limit"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// Env is what a Set needs of its core.
type Env interface {
	// Route returns a route, which the caller releases, or an errno.
	Route(bridge.RouteKey) (*stack.Route, error)
	// RouteBack is Route for a connection that has released its route. Its local address may have been borrowed.
	RouteBack(bridge.RouteKey) (*stack.Route, error)
	// Link returns the bridge of an interface, or nil if segments have to pass gVisor's IP layer.
	Link(tcpip.NICID) *bridge.Bridge
	// ArrivesHere reports whether the packets of a connection through an interface would arrive at this core.
	ArrivesHere(stack.TransportEndpointID, tcpip.NICID) bool
	// AdmitsEarly reports whether a listener may get a segment of a peer straight from its frame. Otherwise the segment takes
	// the way of other packets, where limits drop it, and where it may go to another core.
	AdmitsEarly(peer netip.Addr, isSYN bool) bool
	// AdmitConn counts the connection that a listener is about to establish towards the limits. At a limit it counts a drop of
	// the interface instead, and returns false.
	AdmitConn(peer netip.Addr, nic tcpip.NICID) bool
	// ForgetConn undoes AdmitConn for a connection that was never accepted.
	ForgetConn(peer netip.Addr)
	// Diverted reports whether segments wait for [Set.ReceiveDiverted]. It may be called under gVisor's locks.
	Diverted(waiting bool)
	// MayDefer reports whether received frames may wait for a later turn.
	MayDefer() bool
}

// Config has the parts of a core that a Set uses.
type Config struct {
	Env    Env
	Stack  *stack.Stack
	IP     *iplayer.Wrapper
	Clock  *timers.Clock
	Memory *limit.Accounts
	// Ports and Numbers are shared by all cores. The stack is attached to Ports.
	Ports   *binding.Table
	Numbers *Numbers
	// Adjacent allocates flows in blocks, so that the flows of different cores share no cache line.
	Adjacent bool
}

// A Set has all flows of a core. It must not be copied after Init.
type Set struct {
	env     Env
	st      *stack.Stack
	ip      *iplayer.Wrapper
	clock   *timers.Clock
	memory  *limit.Accounts
	ports   *binding.Table
	numbers *Numbers

	table    table
	count    atomic.Int64 // of the table and the remnants, for other cores
	epoch    uint64       // incremented when a route or the MAC address of a neighbour changes
	newFlows adjacent.Allocator[Flow]
	closed   bool

	handshakes handshakes
	timeWaits  timeWaits

	diverting       sync.Mutex         // guards Divert against itself, because gVisor's goroutines may call it while TCP settles
	diverted        []iplayer.Diverted // wait until TCP settles
	divertedSegment tcpconn.Segment    // the current one

	due       []*Flow // have changed
	blocked   blockedFlows
	owing     []*Flow // owe an ACK, or have owed one since owed was last 0
	owed      int     // how many owe one now
	filled    []*Flow // have a read that the current turn fills
	readers   int     // how many flows have a reader
	arriving  int     // bytes of payload in the current segment
	turnBytes int     // bytes of payload that the current turn has received

	small     ilist.List[Flow] // the flows whose buffers are limited, because memory is short
	shrunk    uint64           // how many flows have ever joined small
	reviewing bool             // a review of small is under way, or its timer is armed

	out                   tcpconn.Segment // the segment that is being sent
	shared                tcpconn.Shared
	packetsIn, packetsOut uint64 // that have bypassed the IP layer
}

var (
	_ bridge.Flows     = (*Set)(nil)
	_ iplayer.Diverter = (*Set)(nil)
)

// Init prepares an empty Set. It gets no segments until Start is called.
func (fs *Set) Init(cfg Config) {
	fs.env, fs.st, fs.ip, fs.clock = cfg.Env, cfg.Stack, cfg.IP, cfg.Clock
	fs.memory = cfg.Memory
	fs.ports = cfg.Ports
	fs.numbers = cfg.Numbers
	fs.newFlows.On = cfg.Adjacent
	fs.timeWaits.timer.Init(fs.clock, fs.expireRemnants)
}

// Len returns the number of connections, including those in TIME-WAIT. Any goroutine may call it.
func (fs *Set) Len() int { return int(fs.count.Load()) }

// Has reports whether there is a connection or a handshake with these addresses.
func (fs *Set) Has(id stack.TransportEndpointID) bool {
	key := bridge.KeyOf(id)
	return fs.table.find(&key) != nil || fs.handshakes.openings[key] != nil || fs.timeWaits.remnants.find(key) != nil
}

// Invalidate makes all flows look up their route, their neighbour and the bridge of their peer again.
func (fs *Set) Invalidate() { fs.epoch++ }

// Stats are the counters of a Set.
type Stats struct {
	tcpconn.Totals
	Opens                 Opens
	PacketsIn, PacketsOut uint64 // packets that have bypassed the IP layer
	Readers               int    // reads that wait in a flow
	Small                 int    // flows whose buffers are limited now
	Shrunk                uint64 // flows whose buffers were ever limited
	Visits                int    // see [ilist.List.Visits]
}

// Stats returns the counters. It visits no flow.
func (fs *Set) Stats() Stats {
	s := Stats{fs.shared.Totals, fs.handshakes.Opens, fs.packetsIn, fs.packetsOut, fs.readers, fs.small.Len(), fs.shrunk, fs.small.Visits() + fs.handshakes.unaccepted.Visits()}
	for _, l := range fs.blocked.lines {
		s.Visits += l.Visits()
	}
	return s
}

// PacketsIn returns that field of Stats, and is cheap enough for every read.
func (fs *Set) PacketsIn() uint64 { return fs.packetsIn }

// Close removes all flows, because the host closes. It resets the connections that are not over with err. The caller has
// released the endpoints.
func (fs *Set) Close(err error) {
	fs.closed = true
	for _, f := range fs.table.inOrder() {
		if !gv.IsOver(f.State()) {
			f.Reset(err)
		}
		f.Abandon()
	}
	for fs.timeWaits.remnants.len() > 0 {
		fs.endRemnant(fs.timeWaits.remnants.oldest())
	}
	for _, p := range fs.diverted {
		p.DecRef()
	}
	fs.diverted = nil
	fs.env.Diverted(false)
}
