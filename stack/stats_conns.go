package stack

import (
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/gvtcp"
	"github.com/ringtail-net/ringtail/stack/internal/ilist"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"github.com/ringtail-net/ringtail/stack/internal/tcpflow"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// Listeners returns the entries of Stats.Conns for the TCP sockets that listen and the datagram
// sockets that have no peer. Connections add nothing to its cost.
func (h *Host) Listeners() []ConnStats {
	list := []ConnStats{}
	for _, e := range h.all {
		list = appendSockets(list, e, &e.sockets.unconnected, func(s *socket, step []ConnStats) []ConnStats {
			if s.network.Stream() && !s.isListening() {
				return step
			}
			return appendOpen(s, step)
		})
	}
	return list
}

// takeSteps runs a walk on the core e, and holds the turn for only one step at a time. It calls
// between after each step, without the turn. The caller must not hold the turn.
func takeSteps(e *engine, start func() (step func() (ended bool)), between func()) {
	var step func() bool
	e.loop.Do(func() { step = start() })
	for ended := false; !ended; {
		e.loop.Do(func() { ended = step() })
		between()
	}
}

// appendConns appends the entries that a walk produces to list. It grows the list between the
// steps, outside the turn, because copying a long list takes milliseconds.
func appendConns(list []ConnStats, e *engine, start func(step *[]ConnStats) func() bool) []ConnStats {
	var step []ConnStats
	takeSteps(e, func() func() bool { return start(&step) }, func() {
		list = append(list, step...)
		step = step[:0]
	})
	return list
}

// appendSockets calls add for each socket of l, and appends the resulting entries to list.
func appendSockets(list []ConnStats, e *engine, l *ilist.List[socket], add func(*socket, []ConnStats) []ConnStats) []ConnStats {
	return appendConns(list, e, func(step *[]ConnStats) func() bool {
		return l.Steps(func(s *socket) { *step = add(s, *step) })
	})
}

func appendOpen(s *socket, list []ConnStats) []ConnStats {
	if l := s.listener(); l != nil && l.isCopy() {
		return list
	}
	return append(list, s.stats())
}

// appendUnowned appends a core's part of Stats.Unowned.
func appendUnowned(list []ConnStats, e *engine) []ConnStats {
	add := func(step *[]ConnStats, unaccepted stream) {
		s := &socket{e: e, network: api.TCP}
		s.conn.s = s
		s.conn.begin(unaccepted)
		*step = appendUnlessOver(s, *step)
	}
	list = appendConns(list, e, func(step *[]ConnStats) func() bool {
		return e.flows.Unaccepted().Steps(func(f *tcpflow.Flow) { add(step, f) })
	})
	list = appendConns(list, e, func(step *[]ConnStats) func() bool {
		return e.endpoints.WalkUnowned(func(c *gvtcp.Conn) { add(step, c) })
	})
	list = appendSockets(list, e, &e.sockets.unconnected, appendRequests)
	return appendSockets(list, e, &e.peers.closing, appendUnlessOver)
}

func appendUnlessOver(s *socket, list []ConnStats) []ConnStats {
	if gv.IsOver(s.conn.state()) {
		return list
	}
	return append(list, s.stats())
}

// appendRequests appends the connections that wait for the accept of an interceptor.
func appendRequests(s *socket, list []ConnStats) []ConnStats {
	if in, ok := s.kind.(*interceptor); ok && s.network.Stream() {
		for r := range in.requests.Waiting().All() {
			local, peer := r.Addresses()
			list = append(list, ConnStats{
				Core:    s.Core(),
				Network: s.network.String(),
				Local:   s.name(local),
				Peer:    s.name(peer),
				State:   tcp.StateSynRecv.String(),
			})
		}
	}
	return list
}

func (s *socket) stats() ConnStats {
	c := ConnStats{Socket: s.number, Core: s.Core(), Network: s.network.String()}
	c.Local, c.Peer = s.kind.addresses()
	for op := range s.writes.All() {
		if op.Batch == nil {
			c.WritePending += opbuf.Len(op.Bufs) - op.N
			continue
		}
		for _, m := range op.Batch[op.N:] { // here N counts datagrams
			c.WritePending += opbuf.Len(m.Buffers)
		}
	}
	s.kind.addStats(&c)
	return c
}
