package bridge

import (
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
	"github.com/ringtail-net/ringtail/stack/internal/overload"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
)

// A busy host drops unwanted packets here, before they reach gVisor or another core. A Classifier
// recognizes them, and an overload.Policy decides. A packet that is not dropped takes the same path
// as on an idle host.

// The reasons for shed packets.
const (
	DropSYNs       = "rx-syn-overload" // a SYN had to wait, and did not fit into the queue
	DropClosedPort = "rx-syn-closed-port"
	DropStray      = "rx-shed-segment"
	DropDatagram   = "rx-shed-datagram"
	DropPing       = "rx-shed-ping"
	DropIgnored    = "rx-shed-other"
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
}

// A Classifier tells which reply a packet can get. The packet's checksums may be wrong.
type Classifier interface {
	// Segment classifies a TCP segment. Of a SYN, s has only the flags.
	Segment(key *FlowKey, s *tcpconn.Segment) overload.Kind

	// Packet classifies any other packet, or a fragment. frame is its first frame.
	Packet(h *offload.Headers, frame []byte) overload.Kind
}

// shedding is the part of a receiver that applies an overload.Policy.
type shedding struct {
	policy     *overload.Policy // nil if the bridge sheds nothing
	classifier Classifier
	shed       [overload.Kinds]int // the drops that this call of Receive has not counted yet
	hasShed    bool

	// isAdmitted is true while the current packet was classified earlier: it is a SYN that has
	// waited, or another core has passed it on.
	isAdmitted bool
}

// SetOverload makes the bridge shed packets and queue SYNs as p decides. The bridge needs [Flows].
// Call SetOverload before Receive, and [overload.Policy.Begin] before each call of Receive.
func (br *Bridge) SetOverload(p *overload.Policy, c Classifier) {
	br.rx.policy = p
	br.rx.classifier = c
}

// isShedding reports whether the current packet has to be classified.
func (r *receiver) isShedding() bool {
	return r.policy != nil && r.policy.IsBusy() && !r.isAdmitted
}

// sheds reports whether the policy drops a packet of a kind, and then counts the drop.
func (s *shedding) sheds(k overload.Kind) bool {
	dropped := s.policy.Sheds(k)
	if dropped {
		s.drop(k)
	}
	return dropped
}

func (s *shedding) drop(k overload.Kind) {
	s.shed[k]++
	s.hasShed = true
}

// countShed adds the shed packets to the bridge's counters, which take a lock.
func (br *Bridge) countShed() {
	r := &br.rx
	if !r.hasShed {
		return
	}
	for k, n := range r.shed {
		br.drops.addMany(shedReasons[k], n)
	}
	clear(r.shed[:])
	r.hasShed = false
}

// ShedSegment is for [Flows.Receive], which calls it for each segment that is for no established
// connection. It reports whether the segment was dropped.
func (br *Bridge) ShedSegment(key *FlowKey, s *tcpconn.Segment) (dropped bool) {
	r := &br.rx
	isHeld := s.RequestsConnection() // holdSYN has seen it
	return r.isShedding() && !isHeld && r.sheds(r.classifier.Segment(key, s))
}

// shedPacket reports whether it has dropped or queued the current packet, whose headers are parsed.
func (br *Bridge) shedPacket(chain []hal.Frame) (taken bool) {
	r, h, first := &br.rx, &br.rx.headers, &chain[0]
	if !r.isShedding() {
		return false
	}
	if h.Proto == iphdr.UDP && r.reads != nil && r.reads.Owner(h, r.demux.nic) != nil {
		return false // a busy socket is in this cache, which is faster than the classifier
	}
	if h.Proto != iphdr.TCP || h.Fragment {
		return r.sheds(r.classifier.Packet(h, first.Data))
	}
	if hasBasicHeaders(h) {
		return false // receiveFlow has seen it
	}
	r.key = KeyOf(endpointIDOf(h))
	r.segment.ParseHeader(first.Data[h.L4:h.Payload])
	if r.segment.RequestsConnection() {
		return br.holdSYN(first, h.Total)
	}
	return br.ShedSegment(&r.key, &r.segment)
}
