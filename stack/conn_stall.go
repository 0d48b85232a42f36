package stack

import (
	"cmp"
	"fmt"
	"time"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// A watchdog for stalled senders of gVisor's TCP.
//
// A sender of gVisor can stall: its retransmission timer expires, the segment to
// retransmit is longer than the peer's window, which is less than a full segment, and the
// sender neither splits the segment nor arms the timer again (docs/upstream.md, "Stalled
// sender"). Such a connection would wait for ever.
//
// A sender counts as stalled if it is in recovery from a timeout, and for longer than its
// timeout has sent nothing and had no other timeout. Bytes are then unacknowledged, and no
// timer is armed. All sent segments count, not only retransmissions: a sender that probes a
// closed window is in recovery too. Segments from its peer, such as answers to keep-alives,
// postpone its next probe. A SACK that arrives meanwhile changes the sender's state to Disorder,
// so that state counts as recovery.
//
// The watchdog reports a smaller path MTU to the sender, like an ICMP message would. A
// full segment then fits the window, and the sender retransmits.
//
// It also postpones the keep-alives of senders that probe a closed window. gVisor would end the
// connection if the peer does not answer them, while Linux continues to probe for 15 minutes.

// stallWatchdog checks for stalled senders. It runs from a timeout on until no connection is
// in recovery from one.
type stallWatchdog struct {
	timeouts  uint64 // of the whole stack, at the last check
	armed     bool
	restarted uint64 // how often a stalled sender was restarted
}

// senderState is the state of a sender in recovery from a timeout, at the last check.
type senderState struct {
	watched  bool   // false: it was not in recovery, and the other fields are 0
	activity uint64 // segments sent, plus timeouts
	since    int64  // when activity last changed, or mtu was reported, in ns of the host's clock
	mtu      int    // the MTU last reported to it, without the IP header, or 0
}

const (
	watchdogInterval = time.Second // between checks, and longer than a timer may be late
	watchdogMTU      = 1280        // reported first, without the IP header; halved while the sender stays stalled
)

// watchTimeouts starts the watchdog when a retransmission timer has expired.
func (h *Host) watchTimeouts() {
	n := h.st.Stats().TCP.Timeouts.Value()
	if n == h.watchdog.timeouts {
		return
	}
	h.watchdog.timeouts = n
	if !h.watchdog.armed {
		h.watchdog.armed = true
		h.clock.AfterFunc(watchdogInterval, h.restartStalled)
	}
}

// restartStalled checks every sender in recovery, also those whose sockets are closed, and
// restarts the stalled ones. A connection with unacknowledged bytes is an active one.
func (h *Host) restartStalled() {
	timeouts, recovers := h.watchdog.timeouts, false
	h.memory.endpoints.active.Walk().InTurns(h.clock, func(c *endpointConn) {
		h.checkSender(c)
		recovers = recovers || c.sender.watched
	}, func() {
		if h.watchdog.armed = recovers || h.watchdog.timeouts != timeouts; h.watchdog.armed {
			h.clock.AfterFunc(watchdogInterval, h.restartStalled)
		}
	})
}

func (h *Host) checkSender(c *endpointConn) {
	ep, s, now := c.ep, &c.sender, h.clock.Nanos()
	var info tcpip.TCPInfoOption
	if hasEnded(ep) || ep.GetSockOpt(&info) != nil || info.CcState != tcpip.RTORecovery && info.CcState != tcpip.Disorder {
		*s = senderState{}
		return
	}
	if idle := new(tcpip.KeepaliveIdleOption); ep.GetSockOpt(idle) == nil {
		ep.SetSockOpt(idle) // starts the keep-alive timer and its count again
	}
	stats := ep.Stats().(*tcp.Stats)
	if activity := stats.SegmentsSent.Value() + stats.SendErrors.Timeouts.Value(); !s.watched || activity != s.activity {
		s.watched, s.activity, s.since = true, activity, now
	}
	if now-s.since <= int64(info.RTO+watchdogInterval) {
		return
	}
	s.mtu, s.since = cmp.Or(s.mtu/2, watchdogMTU), now
	ep.HandleError(packetTooBig(s.mtu), nil)
	h.watchdog.restarted++
	h.log.Debug("a silent sender was told of a smaller path", "host", h.name, "connection", connName(c.id), "mtu", s.mtu)
}

// connName returns the addresses of a connection.
func connName(id stack.TransportEndpointID) string {
	return fmt.Sprintf("%v:%d-%v:%d", id.LocalAddress, id.LocalPort, id.RemoteAddress, id.RemotePort)
}

// packetTooBig is the error that an ICMP message "packet too big" reports to an endpoint, with the MTU of the path,
// less the IP header.
type packetTooBig uint32

func (p packetTooBig) Kind() stack.TransportErrorKind { return stack.PacketTooBigTransportError }
func (p packetTooBig) Origin() tcpip.SockErrOrigin    { return tcpip.SockExtErrorOriginLocal }
func (p packetTooBig) Type() uint8                    { return 0 }
func (p packetTooBig) Code() uint8                    { return 0 }
func (p packetTooBig) Info() uint32                   { return uint32(p) }
