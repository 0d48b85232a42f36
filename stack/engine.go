package stack

import (
	"net"
	"sync/atomic"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/binding"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/dgram"
	"github.com/ringtail-net/ringtail/stack/internal/gvtcp"
	"github.com/ringtail-net/ringtail/stack/internal/intercept"
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
	"github.com/ringtail-net/ringtail/stack/internal/limit"
	"github.com/ringtail-net/ringtail/stack/internal/loop"
	"github.com/ringtail-net/ringtail/stack/internal/netconf"
	"github.com/ringtail-net/ringtail/stack/internal/settle"
	"github.com/ringtail-net/ringtail/stack/internal/steer"
	"github.com/ringtail-net/ringtail/stack/internal/tcpflow"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// An engine is one core of a host: a gVisor stack with its own turn, leader and queues. It joins the parts in stack/internal,
// and runs them in turns (turn.go). The loop's lock guards all state that is not atomic and has no lock of its own.
type engine struct {
	cfg   Config    // of this core
	all   []*engine // of the host, including this one
	index int       // in all
	mode  mode

	st         *stack.Stack
	settle     settle.Settler
	clock      *timers.Clock
	ip         iplayer.Wrapper
	net        *netconf.Manager
	steer      *steer.Member
	ports      *binding.Table // shared by all cores
	memory     *limit.Accounts
	flows      tcpflow.Set
	endpoints  gvtcp.Set
	intercepts *intercept.Table  // nil until a socket intercepts
	routeCache bridge.RouteCache // of datagrams and flows, cleared by reconfigure

	links      links
	down       error       // why no device is left; nil while there is one
	hasBacklog atomic.Bool // packets wait for a device to become writable

	loop  loop.Loop
	turns uint64    // the number of turns so far
	ready readyList // sockets whose waiting ops may be able to continue

	sockets   socketTable
	writers   writers
	datagrams dgram.Set
	peers     peers
	drain     drain

	closing bool          // Close has begun: ops fail, and turns send the last packets
	closed  bool          // Close has stopped the stack: turns only fail ops
	ended   chan struct{} // closed at the end of Close
}

// A mode is which shortcuts an engine may take.
type mode struct {
	foreign    bool // gVisor has goroutines outside of turns
	inline     bool // gVisor's TCP is processed by the goroutine of the turn
	inspected  bool // something in the IP layer may inspect packets: neither the early demux nor datagrams bypass it
	bypassesIP bool // flows and datagrams may bypass the IP layer, and gVisor's locks
	ownTCP     bool // new sockets are on Ringtail's TCP, and gVisor's gets no segment to process
	acked      bool // api.Acked works
	defers     bool // work may be left for a later turn: see package loop
}

// setMode computes the mode and tells the parts. exposed is true once the program has had the stack, by gvisorlink.Do: it may
// have added packet filters, so all packets go through the IP layer from then on, and new connections stay with gVisor.
func (e *engine) setMode(inline, exposed bool) {
	c := &e.cfg
	own := c.TCP == TCPRingtail && !exposed
	m := mode{
		foreign: c.Foreign, inline: inline, inspected: c.Foreign || c.Forward || exposed, bypassesIP: (inline || own) && !exposed,
		ownTCP: own, acked: c.Acked && !c.Foreign,
		defers: c.Sim == nil && !c.Foreign && !c.Forward && !c.Prompt,
	}
	if m != e.mode { // foreign goroutines read it, and their mode never changes
		e.mode = m
	}
	if m.ownTCP {
		e.flows.Start(tcpflow.Defaults{Congestion: c.Congestion, ReadBuffer: c.ReadBuffer, WriteBuffer: c.WriteBuffer, MaxBuffer: c.Limits.largestBuffer()})
	} else {
		e.flows.Stop()
		e.endpoints.Start()
	}
}

// do runs f within a turn, then settles TCP and sends the packets that result.
func (e *engine) do(f func()) {
	e.loop.Do(func() {
		if f(); !e.closed { // Close takes care of the devices and the stack
			e.settleTCP()
			e.flush()
			e.drain.check()
		}
	})
}

// onOtherCores makes each other engine call f within its turn, after the ops that it has got before. It does not wait.
func (e *engine) onOtherCores(f func(*engine)) {
	for _, other := range e.all {
		if other != e {
			other.loop.Submit(loop.Task{Do: func() { f(other) }})
		}
	}
}

// execute runs a task within the turn.
func (e *engine) execute(t *loop.Task) {
	switch {
	case t.Do != nil:
		t.Do()
	case t.Op == nil:
		e.cancel(t.Cancel, t.Cause)
	case e.closing:
		finish(t.Op, net.ErrClosed)
	case t.Op.Kind == api.KindSocket:
		e.open(t.Op)
	default:
		if s, ok := t.Op.Sock.(*socket); ok && s.e == e && !s.closed && s.conn.linger.op == nil {
			s.execute(t.Op)
		} else {
			finish(t.Op, net.ErrClosed)
		}
	}
}

// cancel ends an op that waits. A valid ticket names an op that is not complete. Ops are completed under the lock of the turn
// only, except for shared accepts. So no other goroutine completes this one while cancel runs.
func (e *engine) cancel(t api.Ticket, cause error) (wasRead bool) {
	if len(e.all) > 1 && cancelSharedAccept(e, t, cause) { // the check takes a lock
		return false
	}
	if op := t.Op(); op != nil {
		if s, ok := op.Sock.(*socket); ok && s.e == e {
			wasRead = op.Kind == api.KindRead
			s.cancel(t, cause)
		}
	}
	return wasRead
}

// abort ends every op and every connection because no device is left. err wraps ENETDOWN and the device's error.
func (e *engine) abort(err error) {
	for s := range e.sockets.open.All() {
		s.abort(err)
	}
	for op := range e.sockets.lingers.All() {
		op.Sock.(*socket).conn.reset(err) // which ends its close
	}
	for s := range e.peers.closing.All() {
		s.conn.reset(err) // no ACK can arrive any more
	}
}
