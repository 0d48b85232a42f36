package stack

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"net"
	"slices"
	"time"

	"github.com/ringtail-net/ringtail/internal/draining"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/waiter"
)

// drain is the state of the calls of Drain. It is used under the lock of the turn only.
type drain struct {
	begun    bool            // there are no listeners, and new ones fail
	waiting  []chan struct{} // one for each caller, closed when no connection is left
	polling  bool            // the timer of pollDrain is armed
	lastBusy *socket         // the connection that the last check found busy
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
// accepted are reset. Open ones go on as before, and new ones may be dialed. Drain
// also waits until the devices have taken the last packets.
//
// Drain does not wait for idle connections that the host has dialed, such as those of pools.
// They have no unacknowledged or unread bytes, and were not used for 0.5 s, or for 5 s if the
// last use was a write. They stay open.
//
// If ctx ends first, Drain returns an error that wraps that of ctx, and counts and names the
// connections left. They go on: only Close resets them. If only the last packets are
// left, the error reports that. If the host is closed meanwhile, the error wraps
// [net.ErrClosed].
// Several goroutines may call Drain at once.
func (h *Host) Drain(ctx context.Context) error {
	for {
		var busy []*Host
		var done []chan struct{}
		for _, c := range h.allCores() {
			if d := c.beginDrain(); !isClosed(d) {
				busy, done = append(busy, c), append(done, d)
			}
		}
		var left []draining.Conn
		var err error
		for k, c := range busy {
			select {
			case <-done[k]:
				continue
			case <-c.ended:
			case <-ctx.Done():
			}
			conns, why := c.cancelDrain(ctx, done[k])
			left, err = append(left, conns...), cmp.Or(err, why)
		}
		if len(left) > 0 {
			return draining.Error(left, ctx.Err())
		}
		if err != nil || len(busy) == 0 || h.core == nil {
			return err
		}
		// The program may have dialed on a core that was done already.
	}
}

func isClosed(c chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// beginDrain returns a channel that is closed when no connection is left.
func (h *Host) beginDrain() chan struct{} {
	done := make(chan struct{})
	h.inTurn(func() {
		if h.closing {
			close(done)
			return
		}
		h.drain.begin(h, done)
		h.settleTCP()
		h.flush()
		h.pollDrain()
	})
	return done
}

// begin closes the listeners, and adds a caller.
func (d *drain) begin(h *Host, done chan struct{}) {
	d.begun = true
	for s := range h.sockets.all() {
		if s.listening() {
			s.close()
		}
	}
	d.waiting = append(d.waiting, done)
}

// pollDrain calls checkDrain now, and again until no caller waits.
func (h *Host) pollDrain() {
	for s := range h.sockets.all() {
		if s.isOutgoing() && s.isSending() {
			s.idleAfter(draining.IdleAfterWrite) // the peer's time begins when it has all bytes
		}
	}
	h.checkDrain()
	if d := &h.drain; len(d.waiting) > 0 && !d.polling {
		d.polling = true
		h.clock.afterFunc(drainPollInterval, func() {
			d.polling = false
			h.pollDrain()
		})
	}
}

// cancelDrain removes a caller that no longer waits. It returns the connections that are left, or another reason to fail.
func (h *Host) cancelDrain(ctx context.Context, done chan struct{}) ([]draining.Conn, error) {
	h.turn.Lock()
	defer h.runPending()
	defer h.turn.Unlock()
	if isClosed(done) {
		return nil, nil
	}
	h.drain.waiting = slices.DeleteFunc(h.drain.waiting, func(c chan struct{}) bool { return c == done })
	if h.closing {
		return nil, fmt.Errorf("the host was closed before its connections: %w", net.ErrClosed)
	}
	if left := h.connsLeft(); len(left) > 0 || !h.hasBacklog.Load() {
		return left, nil // or the last connection has become idle since the last check
	}
	return nil, fmt.Errorf("the device did not take the last packets: %w", ctx.Err())
}

// checkDrain wakes the callers of Drain if no connection is left and no packet waits for a
// device. It runs at the end of a turn, after everything that may have ended a connection.
func (h *Host) checkDrain() {
	d := &h.drain
	if len(d.waiting) == 0 || h.closing || h.hasBacklog.Load() || h.isBusy() {
		return
	}
	for _, done := range d.waiting {
		close(done)
	}
	d.waiting = nil
}

// isBusy reports whether a connection is left. It first checks the one that was busy the
// last time, which is usually enough.
func (h *Host) isBusy() bool {
	d := &h.drain
	if d.lastBusy != nil && d.lastBusy.delaysDrain() {
		return true
	}
	d.lastBusy = nil
	for s := range h.streams() {
		if s.delaysDrain() {
			d.lastBusy = s
			return true
		}
	}
	return false
}

// connsLeft returns the connections that a drain waits for.
func (h *Host) connsLeft() (left []draining.Conn) {
	for s := range h.streams() {
		if !s.delaysDrain() {
			continue
		}
		c := s.stats()
		if s.flow != nil { // c has the peer only while it is connected
			_, peer := s.flow.addresses()
			c.Peer = s.name(peer)
		} else if !c.Peer.IsValid() {
			id := s.ep.Info().(*stack.TransportEndpointInfo).ID
			c.Peer = s.name(tcpip.FullAddress{Addr: id.RemoteAddress, Port: id.RemotePort})
		}
		left = append(left, draining.Conn{Local: c.Local, Peer: c.Peer, State: c.State, Unacked: c.SendQueue, Unread: c.RecvQueue})
	}
	return left
}

// streams returns all TCP sockets, also closed ones whose endpoints are still sending.
func (h *Host) streams() iter.Seq[*socket] {
	return func(yield func(*socket) bool) {
		for s := range h.sockets.all() {
			if s.network.Stream() && !yield(s) {
				return
			}
		}
		for s := range h.peers.closing.all() {
			if !yield(s) {
				return
			}
		}
	}
}

// delaysDrain reports whether a drain waits for a TCP socket.
func (s *socket) delaysDrain() bool { return s.busy() && !s.isIdle() }

// idleAfter records a use of the socket.
func (s *socket) idleAfter(d time.Duration) { s.idleAt = s.h.clock.present() + int64(d) }

// isIdle reports whether a socket is an idle connection in the sense of package draining.
func (s *socket) isIdle() bool {
	return s.isOutgoing() && s.h.clock.present() >= s.idleAt && !s.isSending() && s.unread() == 0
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
