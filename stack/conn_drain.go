package stack

import (
	"context"
	"fmt"
	"iter"
	"net"
	"slices"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// drain is the state of the calls of Drain. It is used under the lock of the turn only.
type drain struct {
	begun    bool            // there are no listeners, and new ones fail
	waiting  []chan struct{} // one for each caller, closed when no connection is left
	lastBusy *socket         // the connection that the last check found busy
}

// foreignPollInterval is how often a host with Config.Foreign checks for events without a
// notification, such as the end of its last connection: they happen on goroutines of gVisor.
const foreignPollInterval = 20 * time.Millisecond

// Drain closes all listeners, for good, and then waits until no TCP connection is
// left. A connection has ended when the program has closed it and the peer has
// acknowledged all data and the FIN. A connection that the peer has reset has ended
// when the program has closed it or read all its data. Connections that wait to be
// accepted are reset. Open ones go on as before, and new ones may be dialed. Drain
// also waits until the devices have taken the last packets.
//
// If ctx ends first, Drain returns an error that wraps that of ctx and has the number
// of connections left. They go on: only Close resets them. If only the last packets are
// left, the error reports that. If the host is closed meanwhile, the error wraps
// [net.ErrClosed].
// Several goroutines may call Drain at once.
func (h *Host) Drain(ctx context.Context) error {
	done := make(chan struct{})
	h.turn.Lock()
	if h.closed {
		h.turn.Unlock()
		return nil
	}
	h.drain.begin(h, done)
	h.settle.Settle()
	h.flush()
	h.checkDrain()
	h.turn.Unlock()
	h.runPending()
	select {
	case <-done:
		return nil
	case <-h.ended:
	case <-ctx.Done():
	}
	return h.cancelDrain(ctx, done)
}

// begin closes the listeners, and adds a caller.
func (d *drain) begin(h *Host, done chan struct{}) {
	d.begun = true
	for s := range h.socketsInOrder() {
		if s.listening() {
			s.close()
		}
	}
	d.waiting = append(d.waiting, done)
	if _, foreign := h.settle.(unsettled); foreign && len(d.waiting) == 1 {
		h.clock.afterFunc(foreignPollInterval, h.pollDrain)
	}
}

// pollDrain calls checkDrain until no caller waits.
func (h *Host) pollDrain() {
	if h.checkDrain(); len(h.drain.waiting) > 0 {
		h.clock.afterFunc(foreignPollInterval, h.pollDrain)
	}
}

// cancelDrain removes a caller that no longer waits, and returns its error.
func (h *Host) cancelDrain(ctx context.Context, done chan struct{}) error {
	h.turn.Lock()
	defer h.runPending()
	defer h.turn.Unlock()
	select {
	case <-done:
		return nil
	default:
	}
	h.drain.waiting = slices.DeleteFunc(h.drain.waiting, func(c chan struct{}) bool { return c == done })
	if h.closed {
		return fmt.Errorf("the host was closed before its connections: %w", net.ErrClosed)
	}
	switch n := h.countBusy(); n {
	case 0:
		return fmt.Errorf("the device did not take the last packets: %w", ctx.Err())
	case 1:
		return fmt.Errorf("1 connection was left: %w", ctx.Err())
	default:
		return fmt.Errorf("%d connections were left: %w", n, ctx.Err())
	}
}

// checkDrain wakes the callers of Drain if no connection is left and no packet waits for a
// device. It runs at the end of a turn, after everything that may have ended a connection.
func (h *Host) checkDrain() {
	d := &h.drain
	if len(d.waiting) == 0 || h.hasBacklog.Load() || h.isBusy() {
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
	if d.lastBusy != nil && d.lastBusy.busy() {
		return true
	}
	d.lastBusy = nil
	for s := range h.streams() {
		if s.busy() {
			d.lastBusy = s
			return true
		}
	}
	return false
}

// countBusy returns how many connections are left.
func (h *Host) countBusy() (n int) {
	for s := range h.streams() {
		if s.busy() {
			n++
		}
	}
	return n
}

// streams returns all TCP sockets, also closed ones whose endpoints are still sending.
func (h *Host) streams() iter.Seq[*socket] {
	return func(yield func(*socket) bool) {
		for _, s := range h.sockets {
			if s.network.Stream() && !yield(s) {
				return
			}
		}
		h.peers.sweep()
		for _, s := range h.peers.closing {
			if !yield(s) {
				return
			}
		}
	}
}

// busy reports whether a TCP socket is a connection that has not ended: the program has not
// closed it, or the peer has not acknowledged all of it. A connection that was reset has
// ended when the program has read all data that arrived before.
func (s *socket) busy() bool {
	switch state := tcp.EndpointState(s.ep.State()); {
	case state == tcp.StateInitial || state == tcp.StateBound || state == tcp.StateListen:
		return s.connects.Front() != nil
	case state == tcp.StateError:
		unread, err := s.ep.GetSockOptInt(tcpip.ReceiveQueueSizeOption)
		return !s.closed && err == nil && unread > 0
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
