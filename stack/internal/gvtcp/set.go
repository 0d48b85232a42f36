// Package gvtcp adapts gVisor's TCP endpoints to the ops of a host. A [Conn] is one endpoint: it reads and writes for ops, and
// finds out what gVisor does not report, such as how many bytes are acknowledged. A [Set] has the connections of one core: it
// holds them to the limits of memory, and restarts senders that have stalled.
//
//	c := set.NewConn(ep, wq, socket) // socket is notified of the endpoint's events
//	c.SetConnected()
//	n, err := c.WriteFrom(opbuf.NewSource(bufs))
//	…
//	set.CheckMemory() // at the end of a turn
//
// On Ringtail's TCP a Conn only holds the port of a bound socket, and the Set stays empty.
// Everything here runs under the lock of the core's turn, unless its comment says otherwise.
package gvtcp

import (
	"log/slog"

	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/gvtcp/inline"
	"github.com/ringtail-net/ringtail/stack/internal/ilist"
	"github.com/ringtail-net/ringtail/stack/internal/limit"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// Config has the parts of a core that a Set uses.
type Config struct {
	Stack      *stack.Stack
	Clock      *timers.Clock
	Memory     *limit.Accounts
	Meter      *inline.Meter // nil: the memory of connections is estimated
	Log        *slog.Logger
	Cores      int // of the host, which share the limits of memory
	Interfaces int // of the host, without the loopback interface
	// Foreign is true if gVisor processes segments outside of turns.
	Foreign bool
}

// A Set has the connections of a core that stay on gVisor's TCP. gVisor bounds the memory of each connection only, reports no
// change of it, and lists its connections only all at once. So the Set lists them itself, when they get a packet or a socket.
//
// A packet or a write makes a connection active. A count visits the active ones, and drops those that hold nothing. It
// begins when so many bytes have passed that a bound could be reached, and every second while connections have small buffers.
type Set struct {
	cfg    Config
	on     bool
	byID   map[stack.TransportEndpointID]*entry
	all    ilist.List[entry]
	active ilist.List[entry] // those that may hold memory, or have no open socket
	small  int               // how many have small buffers
	shrunk uint64            // how many have ever got small buffers

	passed    int  // bytes received and written since the last count began
	kept      int  // how many connections were active after that count
	fragments bool // fragments have arrived since, which may be for any connection
	counting  bool
	reviewing bool // the timer of a review is armed
	reviews   int
	admits    bool // in the next count, connections with a full buffer may receive one segment more

	watchdog watchdog
	acks     ackTracker

	// gVisor gets pointers to these during a read or a write, so local variables would be allocated.
	sink   opbuf.Sink
	source opbuf.Source
}

// An entry is a connection in a Set.
type entry struct {
	ep     *tcp.Endpoint
	id     stack.TransportEndpointID
	conn   *Conn // nil before it is accepted, and if the program has made it through package gvisorlink
	share  limit.Share
	level  tcpconn.Pressure
	sizes  bufferSizes // if level is above 0
	sender senderState

	inAll, inActive ilist.Node[entry]
}

// Init prepares a Set, which must not be copied afterwards. It lists no connection until Start is called.
func (s *Set) Init(cfg Config) {
	s.cfg, s.byID, s.acks.conns = cfg, map[stack.TransportEndpointID]*entry{}, map[tcp.TCPEndpointID]*Conn{}
}

// Start makes the Set list connections, because they stay on gVisor's TCP from now on.
func (s *Set) Start() { s.on = true }

// Stats are the counters of a Set.
type Stats struct {
	Small     int    // connections whose buffers are limited now
	Shrunk    uint64 // connections whose buffers were ever limited
	Restarted uint64 // stalled senders that were restarted
	Visits    int    // see [ilist.List.Visits]
}

// Stats returns the counters. It visits no connection.
func (s *Set) Stats() Stats {
	return Stats{s.small, s.shrunk, s.watchdog.restarted, s.all.Visits() + s.active.Visits()}
}

func hasEnded(e *tcp.Endpoint) bool {
	state := e.EndpointState()
	return state == tcp.StateClose || state == tcp.StateError
}

// list returns the entry of a connection that has not ended.
func (s *Set) list(ep *tcp.Endpoint, id stack.TransportEndpointID) *entry {
	if c := s.byID[id]; c != nil && c.ep == ep {
		return c
	} else if c != nil {
		s.forget(c) // an earlier connection with these addresses
	}
	c := &entry{ep: ep, id: id, share: s.cfg.Memory.Open(gv.IP(id.RemoteAddress))}
	s.byID[id] = c
	s.all.Add(&c.inAll, c)
	return c
}

func (s *Set) forget(c *entry) {
	delete(s.byID, c.id)
	s.all.Remove(&c.inAll)
	s.active.Remove(&c.inActive)
	s.cfg.Memory.Set(&c.share, 0)
	s.cfg.Memory.Close(&c.share)
	if c.level > 0 {
		s.small--
	}
}

// activate is called before the buffers of a connection may grow.
func (s *Set) activate(c *entry) {
	s.active.Add(&c.inActive, c)
	if s.cfg.Memory.Level(&c.share, c.level) > c.level {
		s.resize(c)
	}
}

// activateID activates the connection with these addresses, if there is one.
func (s *Set) activateID(id stack.TransportEndpointID) {
	if c := s.byID[id]; c != nil && !hasEnded(c.ep) {
		s.activate(c)
		return
	}
	for i := range s.cfg.Interfaces {
		nic := tcpip.NICID(gv.Loopback + 1 + i)
		if ep, ok := s.cfg.Stack.FindTransportEndpoint(gv.Protocol(gv.IP(id.RemoteAddress)), tcp.ProtocolNumber, id, nic).(*tcp.Endpoint); ok {
			if ep.EndpointState() != tcp.StateListen {
				s.activate(s.list(ep, id))
			}
			return
		}
	}
}

// Arriving is called with each received packet before gVisor gets it.
func (s *Set) Arriving(p *offload.Headers) {
	if !s.on || p.Proto != uint8(header.TCPProtocolNumber) {
		return
	}
	s.passed += max(p.Total-p.Payload, 0)
	if p.Fragment {
		s.fragments = true
		return
	}
	s.activateID(stack.TransportEndpointID{LocalPort: p.DstPort, LocalAddress: gv.Address(p.Dst), RemotePort: p.SrcPort, RemoteAddress: gv.Address(p.Src)})
}

// WalkUnowned starts a walk of the connections that have no socket: they wait to be accepted, or the program has made them
// through package gvisorlink. Each call of step visits a few of them, and reports whether the walk has ended.
func (s *Set) WalkUnowned(visit func(*Conn)) (step func() (ended bool)) {
	return s.active.Steps(func(c *entry) {
		if c.conn == nil && c.ep.EndpointState() != tcp.StateSynRecv {
			visit(&Conn{set: s, ep: c.ep})
		}
	})
}

// ShrinkSegments reduces the segment size of all connections after the MTU of an interface has shrunk. gVisor reads the MTU
// when a connection begins, and changes it later only for an ICMP message.
func (s *Set) ShrinkSegments() {
	s.all.Walk().InTurns(s.cfg.Clock, func(c *entry) {
		if hasEnded(c.ep) {
			return
		}
		nic, local, remote := c.ep.Info().(*stack.TransportEndpointInfo).RegisterNICID, c.id.LocalAddress, c.id.RemoteAddress
		if r, err := s.cfg.Stack.FindRoute(nic, local, remote, gv.Protocol(gv.IP(remote)), false); err == nil {
			c.ep.HandleError(packetTooBig(r.MTU()), nil)
			r.Release()
		}
	}, nil)
}
