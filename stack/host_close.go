package stack

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

const (
	// closeTimeout is how long Close waits for the devices. A link of 10 Mbit/s carries about 90,000 resets in that time.
	closeTimeout = 5 * time.Second

	// shortCloseTimeout is how long Close waits for the MAC address of a neighbour, which may not exist. It is also how long
	// Close waits for the devices if it owes no packet to a peer.
	shortCloseTimeout = 200 * time.Millisecond
)

// Done returns a channel that is closed when the host is closed.
func (h *Host) Done() <-chan struct{} { return h.ended }

// Close ends the host: pending ops complete with net.ErrClosed, connections are
// reset, leases are released, and the devices are closed. When it returns, no
// goroutine of the host is left. It is idempotent.
//
// If the host has connections, or Drain was called, Close waits up to 5 s until the devices have sent the resets and the
// packets before them. If some are left, the error counts them. Otherwise Close waits up to 0.2 s, and packets that are
// left are no error. A host with Config.Sim never waits.
func (h *Host) Close() (err error) {
	if h.closeCalled.Swap(true) {
		<-h.ended
		return nil
	}
	cores := slices.Clone(h.allCores())
	slices.Reverse(cores) // a core may send through an earlier one, and the first has the devices
	if h.clock.IsReal() {
		owes := false
		for _, c := range cores { // all of them first, because one core's resets may enter the backlog of another
			c.do(func() {
				c.beginClose()
				owes = owes || c.drain.begun || c.flows.count.Load() > 0 || c.st.Stats().TCP.CurrentConnected.Value() > 0
			})
		}
		for _, c := range cores {
			c.do(c.closeSockets)
		}
		err = awaitLastPackets(cores, owes)
	}
	for _, c := range cores {
		err = errors.Join(err, c.stop())
	}
	return err
}

// beginClose executes the ops that were posted before Close, and makes later ones fail.
func (h *Host) beginClose() {
	h.runTasks()
	h.settleTCP()
	if h.drain.begun {
		h.noteCutConns()
	}
	h.closing = true
	h.deferred.allowed.Store(false)
	for _, i := range h.links {
		i.bridge.LiftLimit() // each connection adds one reset, and admit drops the packets that would add more
	}
}

// closeSockets closes all sockets, resets their connections and releases the leases. A connection that is over
// is not reset (see isOver): the peer may not have read the end of the stream yet, and would
// get an error instead.
func (h *Host) closeSockets() {
	for s := range h.sockets.All() {
		s.leaveAll()
		if !s.network.Stream() || s.busy() {
			s.reset(net.ErrClosed)
		}
		s.close()
	}
	h.endLingers(net.ErrClosed)
	h.flows.close(net.ErrClosed)
	for s := range h.peers.closing.All() {
		if s.flow == nil && s.busy() {
			s.ep.Abort()
			s.ep.Close() // the endpoint of an aborted stream is still open
		}
	}
	for _, e := range h.st.RegisteredEndpoints() {
		if t, ok := e.(*tcp.Endpoint); ok && !isOver(t.EndpointState()) {
			t.Abort() // made by the program through package gvisorlink
		}
	}
	h.net.Release()
}

// awaitLastPackets waits until the cores have sent their packets. The turns of the background pollers send them. It polls,
// because a device does not report that it has become empty. owes selects the longer timeout, whose end is an error.
func awaitLastPackets(cores []*Host, owes bool) error {
	begin := time.Now()
	lastUnsent := begin
	for pause := 50 * time.Microsecond; ; pause = min(2*pause, 5*time.Millisecond) {
		unsent, resolving := 0, false
		for _, c := range cores {
			c.do(func() {
				unsent += c.unsent()
				resolving = resolving || len(c.net.Resolving()) > 0
			})
		}
		switch now := time.Now(); {
		case unsent == 0 && (!resolving || now.Sub(lastUnsent) >= shortCloseTimeout), !owes && now.Sub(begin) >= shortCloseTimeout:
			return nil
		case unsent > 0 && now.Sub(begin) >= closeTimeout:
			return fmt.Errorf("the device did not send the last packets within %v (%d discarded): "+
				"peers may not learn that their connections were reset", closeTimeout, unsent)
		case unsent > 0:
			lastUnsent = now
		}
		time.Sleep(pause)
	}
}

// unsent returns how many packets wait for the devices or inside of them.
func (h *Host) unsent() (packets int) {
	for _, i := range h.links {
		if i.failed == nil {
			packets += i.bridge.Unsent()
		}
	}
	return packets
}

// stop ends the stack and the goroutines of a core, and closes its devices.
func (h *Host) stop() error {
	h.turn.Lock()
	h.beginClose()
	h.closed = true
	h.shut()
	h.turn.Unlock()

	h.noLeader.Store(true) // from here on, the goroutine that posts an op also runs it
	h.leaderGroup.Close()
	h.turn.Lock()
	for h.mailbox.count.Load() > 0 {
		h.runTasks()
	}
	h.turn.Unlock()
	h.runPending()
	err := h.sleeper.Close()
	<-h.pollerEnded
	h.st.Wait()
	for _, i := range h.links {
		i.bridge.Discard()
		err = errors.Join(err, i.dev.Close())
	}
	h.clock.Clear()
	close(h.ended)
	return err
}

// shut closes the sockets that are still open, and the stack. It discards the packets that the devices do not take at once.
func (h *Host) shut() {
	if h.core != nil {
		h.receivePassed()
	}
	h.closeSockets()
	h.due.take(dueReconfigure)
	h.settle.Settle()
	h.settle.Close()
	h.settle = unsettled{}
	h.flush()
	h.net.Close()
	for _, i := range h.links {
		i.bridge.Discard()
		i.bridge.Share() // Close calls it again outside the turn
	}
	h.st.Close()
}
