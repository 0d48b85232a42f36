package stack

import (
	"context"
	"fmt"
	"net"
	"runtime"
	"slices"
	"time"

	"github.com/ringtail-net/ringtail/internal/draining"
	"github.com/ringtail-net/ringtail/stack/internal/netconf"
	"github.com/ringtail-net/ringtail/stack/internal/roster"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/waiter"
)

// Traffic continues during a drain, so no turn may visit all connections. The caller of Drain walks them, a few in each
// turn. If it finds a busy connection it sleeps, and the turns check only that one.

// drain is the state of the calls of Drain on one core. It is used under the lock of the turn only.
type drain struct {
	begun   bool          // there are no listeners, and new ones fail
	grace   time.Duration // see draining.Shutdown
	cut     bool          // Close has reset a connection for which Drain would have waited
	waiting []*drainWait  // one for each caller that sleeps
}

// A drainWait is a caller of Drain that sleeps.
type drainWait struct {
	isOver func() bool // called within the turn
	wake   chan struct{}
}

// foreignPollInterval is how often a host with Config.Foreign checks for events without a
// notification: they happen on goroutines of gVisor.
const foreignPollInterval = 20 * time.Millisecond

// drainPollInterval is how often a drain checks for changes without a turn: a connection becomes
// idle, or with Config.Foreign a goroutine of gVisor ends it.
const drainPollInterval = 100 * time.Millisecond

// Drain closes all listeners, for good, and then waits until no TCP connection is
// left. A connection has ended when the program has closed it and the peer has
// acknowledged all data and the FIN. A connection that the peer has reset has ended
// when the program has closed it or read all its data. Connections that wait to be
// accepted are reset. Open ones go on as before, and new ones may be dialed.
//
// Drain also waits until the devices have taken the last packets. That includes datagrams that
// wait for ARP or neighbour discovery, which takes 3 s to fail if the neighbour does not reply.
//
// Drain does not wait for idle connections that the host has dialed, such as those of pools.
// They have no unacknowledged or unread bytes, and were not used for 0.5 s, or for 5 s if the
// last use was a write. They stay open.
//
// If ctx ends first, Drain returns an error that wraps that of ctx, and counts and names the
// connections left. They go on: only Close resets them. If only the last packets are
// left, the error reports that. If Close resets connections meanwhile, the error wraps
// [net.ErrClosed].
// Several goroutines may call Drain at once.
func (h *Host) Drain(ctx context.Context) error {
	if h.closeCalled.Load() {
		return nil
	}
	shutdown := draining.FromContext(ctx)
	for _, c := range h.allCores() {
		c.beginDrain(shutdown.Grace)
	}
	err := h.awaitConns(ctx)
	for _, c := range h.allCores() {
		if err == nil {
			err = c.awaitPackets(ctx)
		}
	}
	if err == nil {
		err = h.awaitConns(ctx) // the program may have dialed meanwhile, or behind the last walk
	}
	for _, c := range h.allCores() {
		c.walkStreams(func(s *socket) {
			if s.isIdle() && s.isReading() {
				shutdown.Waiting = append(shutdown.Waiting, s.describe())
			}
		})
		c.inTurn(func() {
			if c.drain.cut {
				err = fmt.Errorf("the host was closed before its connections: %w", net.ErrClosed)
			}
		})
	}
	return err
}

// beginDrain executes the ops that were posted before, and closes the listeners.
func (h *Host) beginDrain(grace time.Duration) {
	h.do(func() {
		h.runTasks()
		h.drain.begun, h.drain.grace = true, grace
	})
	h.walkInTurns(&h.sockets.unconnected, func(s *socket) {
		if s.listening() {
			s.close()
		}
	})
}

// awaitConns waits until a walk of all cores finds no connection that delays the drain.
func (h *Host) awaitConns(ctx context.Context) error {
	for {
		var last *socket // the newest connection is likely to end last
		var left []draining.Conn
		isFinal := ctx.Err() != nil
		for _, c := range h.allCores() {
			c.walkStreams(func(s *socket) {
				if s.isOutgoing() && s.isSending() {
					s.idleAfter(draining.IdleAfterWrite) // the peer's time begins when it has all bytes
				}
				if !s.delaysDrain() {
					return
				}
				if last = s; isFinal {
					left = append(left, s.describe())
				}
			})
		}
		switch {
		case last == nil:
			return nil
		case isFinal:
			return draining.Error(left, ctx.Err())
		}
		last.h.sleepInDrain(ctx, func() bool { return !last.delaysDrain() })
	}
}

// awaitPackets waits until no packet of a core waits for a neighbour or a device. It does not wait for address resolution
// that begins later, because peers can cause that without end.
func (h *Host) awaitPackets(ctx context.Context) error {
	resolving := h.net.Resolving()
	isSent := func() bool {
		if len(resolving) > 0 {
			still := h.net.Resolving()
			resolving = slices.DeleteFunc(resolving, func(k netconf.Neighbor) bool { return !slices.Contains(still, k) })
		}
		return len(resolving) == 0 && !h.hasBacklog.Load()
	}
	for !h.sleepInDrain(ctx, isSent) {
		switch {
		case ctx.Err() == nil:
		case len(resolving) > 0:
			return fmt.Errorf("the last packets were not sent, because the neighbour %v has not replied: %w", resolving[0], ctx.Err())
		default:
			return fmt.Errorf("the device did not take the last packets: %w", ctx.Err())
		}
	}
	return nil
}

// sleepInDrain waits until isOver returns true at the end of a turn or the core closes, and reports whether that has
// happened. It returns earlier if ctx ends, and after drainPollInterval.
func (h *Host) sleepInDrain(ctx context.Context, isOver func() bool) (over bool) {
	w := &drainWait{isOver: func() bool { return h.closing || isOver() }, wake: make(chan struct{}, 1)}
	defer h.clock.AfterFunc(drainPollInterval, w.signal).Stop()
	h.do(func() { h.drain.waiting = append(h.drain.waiting, w) })
	select {
	case <-w.wake:
	case <-h.ended:
	case <-ctx.Done():
	}
	h.inTurn(func() {
		h.drain.waiting = slices.DeleteFunc(h.drain.waiting, func(o *drainWait) bool { return o == w })
		over = w.isOver()
	})
	return over
}

func (w *drainWait) signal() {
	select {
	case w.wake <- struct{}{}:
	default:
	}
}

// checkDrain wakes the callers of Drain whose wait is over. It runs at the end of a turn, after everything that may have
// ended a connection.
func (h *Host) checkDrain() {
	for _, w := range h.drain.waiting {
		if w.isOver() {
			w.signal()
		}
	}
}

// noteCutConns records whether Close, which is about to begin, resets a connection that delays a drain.
func (h *Host) noteCutConns() {
	for _, r := range h.streamRosters() {
		for s := range r.All() {
			if s.network.Stream() && s.delaysDrain() {
				h.drain.cut = true
				return
			}
		}
	}
}

// streamRosters returns the rosters that have TCP sockets: the open ones, and the closed ones that are still sending.
func (h *Host) streamRosters() []*roster.List[socket] {
	return []*roster.List[socket]{&h.sockets.List, &h.peers.closing}
}

// walkStreams calls visit for the TCP sockets of a core, as walkInTurns does, until the core closes.
func (h *Host) walkStreams(visit func(*socket)) {
	for _, r := range h.streamRosters() {
		h.walkInTurns(r, func(s *socket) {
			if s.network.Stream() && !h.closing {
				visit(s)
			}
		})
	}
}

// walkInTurns calls visit for the sockets of a roster, a few in each turn. The caller does not hold the turn.
func (h *Host) walkInTurns(r *roster.List[socket], visit func(*socket)) {
	var w *roster.Walk[socket]
	h.inTurn(func() { w = r.Walk() })
	for ended := false; !ended; runtime.Gosched() { // the leader may need the CPU
		h.do(func() { ended = w.Step(visit) })
	}
}

// describe returns a connection as errors and warnings name it.
func (s *socket) describe() draining.Conn {
	c := s.stats()
	if s.flow != nil { // c has the peer only while it is connected
		_, peer := s.flow.addresses()
		c.Peer = s.name(peer)
	} else if !c.Peer.IsValid() {
		id := s.ep.Info().(*stack.TransportEndpointInfo).ID
		c.Peer = s.name(tcpip.FullAddress{Addr: id.RemoteAddress, Port: id.RemotePort})
	}
	return draining.Conn{Local: c.Local, Peer: c.Peer, State: c.State, Unacked: c.SendQueue, Unread: c.RecvQueue}
}

// isReading reports whether a read is pending.
func (s *socket) isReading() bool { return s.reads.Len() > 0 || s.flow != nil && s.flow.reader != nil }

// delaysDrain reports whether a drain waits for a TCP socket.
func (s *socket) delaysDrain() bool { return s.busy() && !s.isIdle() }

// idleAfter records a use of the socket.
func (s *socket) idleAfter(d time.Duration) { s.idleAt = s.h.clock.Present() + int64(d) }

// isIdle reports whether a socket is an idle connection in the sense of package draining.
func (s *socket) isIdle() bool {
	return s.isOutgoing() && s.h.clock.Present()-s.idleAt >= int64(s.h.drain.grace) && !s.isSending() && s.unread() == 0
}

// isOutgoing reports whether a socket is a connection that the program has dialed, and has not begun to end.
func (s *socket) isOutgoing() bool {
	if !s.connected || s.countedPeer.IsValid() || s.closed {
		return false
	}
	state := s.state()
	return state == tcp.StateEstablished || state == tcp.StateCloseWait
}

// isSending reports whether a connection has bytes that the peer has not acknowledged.
func (s *socket) isSending() bool {
	if s.isWriting() {
		return true
	}
	if s.flow != nil {
		return s.flow.Unacked() > 0
	}
	if s.h.memory.meter != nil {
		return s.h.sentBy(s.ep.(*tcp.Endpoint)) > 0
	}
	o := s.ep.SocketOptions()
	defer o.SetSendBufferSize(o.GetSendBufferSize(), false)
	o.SetSendBufferSize(1, false) // then only an empty buffer has room
	return s.ep.Readiness(waiter.WritableEvents) == 0
}

// busy reports whether a TCP socket is a connection that has not ended: the program has not
// closed it, or the peer has not acknowledged all of it. A connection that was reset has
// ended when the program has read all data that arrived before.
func (s *socket) busy() bool {
	switch state := s.state(); {
	case state == tcp.StateInitial || state == tcp.StateBound || state == tcp.StateListen:
		return s.connects.Front() != nil
	case state == tcp.StateError:
		return !s.closed && s.unread() > 0
	case isOver(state):
		return !s.closed
	}
	return true
}

// isOver reports whether the peer of a connection in that state has acknowledged
// everything, including the FIN, or never will.
func isOver(state tcp.EndpointState) bool {
	switch state {
	case tcp.StateFinWait2, tcp.StateTimeWait, tcp.StateClose, tcp.StateError:
		return true
	}
	return false
}
