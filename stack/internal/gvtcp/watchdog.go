package gvtcp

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
// sender neither splits the segment nor arms the timer again (docs/internals/upstream.md, "Stalled
// sender"). Such a connection would wait for ever.
//
// A sender counts as stalled if it is in recovery from a timeout, and for longer than its
// timeout has sent nothing and had no other timeout. Bytes are then unacknowledged, and no
// timer is armed. All sent segments count, not only retransmissions: a sender that probes a
// zero window is in recovery too. Segments from its peer, such as answers to keep-alives,
// postpone its next probe. A SACK that arrives meanwhile changes the sender's state to Disorder,
// so that state counts as recovery.
//
// The watchdog reports a smaller path MTU to the sender, like an ICMP message would. A
// full segment then fits the window, and the sender retransmits.
//
// It also postpones the keep-alives of senders that probe a zero window. gVisor would end the
// connection if the peer does not answer them, while Linux continues to probe for 15 minutes.

// A watchdog checks for stalled senders. It runs from a timeout on until no connection is
// in recovery from one.
type watchdog struct {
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

// WatchTimeouts starts the watchdog when a retransmission timer has expired.
func (s *Set) WatchTimeouts() {
	n := s.cfg.Stack.Stats().TCP.Timeouts.Value()
	if n == s.watchdog.timeouts {
		return
	}
	s.watchdog.timeouts = n
	if !s.watchdog.armed {
		s.watchdog.armed = true
		s.cfg.Clock.AfterFunc(watchdogInterval, s.restartStalled)
	}
}

// restartStalled checks every sender in recovery, also those whose sockets are closed, and
// restarts the stalled ones. A connection with unacknowledged bytes is an active one.
func (s *Set) restartStalled() {
	timeouts, recovers := s.watchdog.timeouts, false
	s.active.Walk().InTurns(s.cfg.Clock, func(c *entry) {
		s.checkSender(c)
		recovers = recovers || c.sender.watched
	}, func() {
		if s.watchdog.armed = recovers || s.watchdog.timeouts != timeouts; s.watchdog.armed {
			s.cfg.Clock.AfterFunc(watchdogInterval, s.restartStalled)
		}
	})
}

func (s *Set) checkSender(c *entry) {
	ep, sender, now := c.ep, &c.sender, s.cfg.Clock.Nanos()
	var info tcpip.TCPInfoOption
	if hasEnded(ep) || ep.GetSockOpt(&info) != nil || info.CcState != tcpip.RTORecovery && info.CcState != tcpip.Disorder {
		*sender = senderState{}
		return
	}
	if idle := new(tcpip.KeepaliveIdleOption); ep.GetSockOpt(idle) == nil {
		ep.SetSockOpt(idle) // starts the keep-alive timer and its count again
	}
	stats := ep.Stats().(*tcp.Stats)
	if activity := stats.SegmentsSent.Value() + stats.SendErrors.Timeouts.Value(); !sender.watched || activity != sender.activity {
		sender.watched, sender.activity, sender.since = true, activity, now
	}
	if now-sender.since <= int64(info.RTO+watchdogInterval) {
		return
	}
	sender.mtu, sender.since = cmp.Or(sender.mtu/2, watchdogMTU), now
	ep.HandleError(packetTooBig(sender.mtu), nil)
	s.watchdog.restarted++
	name := fmt.Sprintf("%v:%d-%v:%d", c.id.LocalAddress, c.id.LocalPort, c.id.RemoteAddress, c.id.RemotePort)
	s.cfg.Log.Debug("a stalled sender was restarted with a smaller path MTU", "connection", name, "mtu", sender.mtu)
}

// packetTooBig is the error that an ICMP message "packet too big" reports to an endpoint, with the MTU of the path,
// less the IP header.
type packetTooBig uint32

func (p packetTooBig) Kind() stack.TransportErrorKind { return stack.PacketTooBigTransportError }
func (p packetTooBig) Origin() tcpip.SockErrOrigin    { return tcpip.SockExtErrorOriginLocal }
func (p packetTooBig) Type() uint8                    { return 0 }
func (p packetTooBig) Code() uint8                    { return 0 }
func (p packetTooBig) Info() uint32                   { return uint32(p) }
