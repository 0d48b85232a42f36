package bridge

import (
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
	"github.com/ringtail-net/ringtail/stack/internal/overload"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
)

// A busy host drops slow packets here, before they reach gVisor or another core. A Classifier
// recognizes them, and an overload.Share decides. A packet that is not dropped takes the same path
// as on an idle host.

// The reasons for shed packets.
const (
	DropSYNs         = "rx-syn-overload" // a SYN had to wait, and did not fit into the queue
	DropClosedPort   = "rx-syn-closed-port"
	DropStray        = "rx-shed-segment"
	DropDatagram     = "rx-shed-datagram"
	DropPing         = "rx-shed-ping"
	DropIgnored      = "rx-shed-other"
	DropShedFragment = "rx-shed-fragment"
	DropControl      = "rx-shed-control"
)

// shedReasons has the reason for each kind of packet. The only wanted packets that are shed are
// SYNs.
var shedReasons = [overload.Kinds]string{
	overload.Wanted:      DropSYNs,
	overload.ClosedPort:  DropClosedPort,
	overload.Stray:       DropStray,
	overload.Unreachable: DropDatagram,
	overload.Ping:        DropPing,
	overload.Ignored:     DropIgnored,
	overload.Fragment:    DropShedFragment,

	overload.Error:           DropControl,
	overload.NeighborRequest: DropControl,
	overload.NeighborReply:   DropControl,
	overload.Announcement:    DropControl,
	overload.FromGateway:     DropControl,
	overload.FromNeighbor:    DropControl,
	overload.Lease:           DropControl,
	overload.TooBig:          DropControl,
}

// A Classifier finds the kind of a packet. The packet's checksums may be wrong.
type Classifier interface {
	// Segment classifies a TCP segment. Of a SYN, s has only the flags.
	Segment(key *FlowKey, s *tcpconn.Segment) overload.Kind

	// Packet classifies any other packet, or a fragment. frame is its first frame.
	Packet(h *offload.Headers, frame []byte) overload.Kind

	// Broadcast classifies a datagram in a broadcast or multicast frame for this core alone, after
	// Packet has found that the host wants the datagram.
	Broadcast(h *offload.Headers) overload.Kind
}

// Overload is what a bridge needs from its core to shed packets and to queue SYNs.
type Overload struct {
	Policy     *overload.Policy
	Share      *overload.Share
	Classifier Classifier
	Progress   func() Progress

	// Finish makes TCP process a slow segment, which may cause a reset. It does not send for the
	// open connections, because the slow packet would be charged for that.
	Finish func()
}

// Progress is what a core has done so far. A bridge reads it before and after a slow packet.
type Progress struct {
	Now    int64  // in ns of a clock that also runs during a turn
	Served uint64 // the packets that have reached a socket, or are on their way to one
	Passed uint64 // the packets that have gone to another core
}

// A shedder applies an overload.Share to the packets of an interface, and measures their cost.
type shedder struct {
	Overload // zero if the bridge sheds nothing

	// These describe the current packet, unless kind is Wanted.
	kind      overload.Kind
	before    Progress
	completes int // how many earlier fragments the packet has completed

	dropped    [overload.Kinds]int // the drops that are not counted yet
	hasDropped bool
}

func (s *shedder) isOn() bool { return s.Share != nil }

// sheds reports whether the current packet is dropped. Otherwise a slow packet is measured.
func (s *shedder) sheds(k overload.Kind) bool {
	if k == overload.Wanted {
		return false
	}
	if s.Share.Sheds(k) {
		s.drop(k)
		return true
	}
	s.kind = k
	s.completes = 0
	s.before = s.Progress()
	return false
}

// shedsBroadcast is sheds for a broadcast that the other cores have already received. Only the core
// of a socket knows whether the program reads the socket.
func (s *shedder) shedsBroadcast(h *offload.Headers) bool {
	isWantedDatagram := s.isOn() && s.kind == overload.Wanted && h.Proto == iphdr.UDP
	return isWantedDatagram && s.sheds(s.Classifier.Broadcast(h))
}

// endPacket must be called after each packet.
func (s *shedder) endPacket() {
	if s.kind != overload.Wanted {
		s.charge()
	}
}

// charge is the slow path of endPacket. Another core charges the frames that it gets to its own
// Share, but not a packet that has passed the IP layer here. That packet costs it about as much.
func (s *shedder) charge() {
	s.Finish()
	after := s.Progress()
	cost := after.Now - s.before.Now
	switch {
	case after.Served != s.before.Served:
		s.Share.Refund(s.kind, s.completes)
	case after.Passed != s.before.Passed:
		s.Share.Charge(s.kind, 2*cost)
	default:
		s.Share.Charge(s.kind, cost)
	}
	s.kind = overload.Wanted
}

func (s *shedder) drop(k overload.Kind) {
	s.dropped[k]++
	s.hasDropped = true
}

// count adds the shed packets to the bridge's counters, which take a lock.
func (s *shedder) count(counters *drops) {
	if s.hasDropped {
		s.countDropped(counters)
	}
}

// countDropped is the slow path of count.
func (s *shedder) countDropped(counters *drops) {
	for k, n := range s.dropped {
		counters.addMany(shedReasons[k], n)
	}
	clear(s.dropped[:])
	s.hasDropped = false
}
