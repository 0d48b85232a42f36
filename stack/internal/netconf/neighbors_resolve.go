package netconf

import (
	"sync"
	"time"

	"github.com/ringtail-net/ringtail/internal/base/fifo"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/ilist"
	"github.com/ringtail-net/ringtail/stack/internal/limit"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// gVisor resolves the next hops, but the host queues their packets, and decides when each resolution
// begins.
//
// Upstream cause (stack/pending_packets.go): gVisor queues packets for only 64 next hops. For the
// 65th, it fails the packets of the oldest, in a goroutine of its own. Proposed fix: Make the limit
// configurable, and fail the packets in a timer of the stack's clock.

// A hopClass tells why a next hop is being resolved. Each class has limits of its own, so that
// neither a scan nor a flood from forged addresses delays the other classes.
type hopClass int

const (
	forDial    hopClass = iota // the first packet is the SYN of a dial
	forReply                   // the host replies to a received packet
	forRouter                  // the next hop is a router
	forTransit                 // the first packet is forwarded
	forOther                   // the first packet is a datagram, or belongs to a connection
	hopClasses
)

// maxResolving is how many next hops of each class are resolved at a time. Together they must fit
// into gVisor's table of 512 entries, with room to spare for the resolved entries of one turn.
var maxResolving = [hopClasses]int{forDial: 256, forReply: 50, forRouter: 8, forTransit: 64, forOther: 64}

const (
	maxHopPackets   = 256 // for one next hop, as in gVisor
	maxClassPackets = 64 * maxHopPackets

	// A next hop that has waited longer than maxWait is dropped when its class next has a free slot.
	// Without that limit, the SYNs of abandoned dials could delay a new dial for minutes. A dial that
	// still lasts queues its next hop again when it retransmits.
	maxWait = 10 * time.Second
)

// An unresolvedHop holds the packets for a next hop whose MAC address is unknown.
type unresolvedHop struct {
	key     Neighbor
	class   hopClass
	nic     stack.NetworkInterface
	packets fifo.Queue[*stack.PacketBuffer]
	mac     tcpip.LinkAddress // the result; empty after a failure

	inResolving ilist.Node[unresolvedHop]

	// These fields are for a next hop that has had to wait for its turn.
	route     *stack.Route
	queuedAt  tcpip.MonotonicTime
	inWaiting ilist.Node[unresolvedHop]
}

// release frees what the next hop holds.
func (h *unresolvedHop) release() {
	for _, pkt := range h.packets.Items() {
		pkt.DecRef()
	}
	if h.route != nil {
		h.route.Release()
	}
}

// A classQueue accounts for the unresolved next hops of one class.
type classQueue struct {
	waiting   ilist.List[unresolvedHop] // their resolution has not begun; oldest first
	resolving ilist.List[unresolvedHop] // their resolution has begun; oldest first
	packets   int
}

// resolutions holds the unresolved next hops of a core. It is safe for concurrent use. gVisor calls
// it under the lock of a neighbour entry, so the holder of mu must not look up a neighbour.
type resolutions struct {
	st        *stack.Stack
	reached   limit.Recorder
	outErrors *tcpip.StatCounter // of st, whose method Stats is too slow to call for each packet

	mu      sync.Mutex
	hops    map[Neighbor]*unresolvedHop
	classes [hopClasses]classQueue
	closed  bool

	// These next hops have their result, and wait for the call of deliver.
	resolved, failed fifo.Queue[*unresolvedHop]
	isDeliveryDue    bool
}

func (q *resolutions) init(st *stack.Stack, reached limit.Recorder) {
	q.st = st
	q.reached = reached
	q.outErrors = st.Stats().IP.OutgoingPacketErrors
	q.hops = map[Neighbor]*unresolvedHop{}
}

// add queues a copy of a packet until the next hop of its route is resolved. If other packets
// wait for that next hop already, shouldMove decides whether class applies.
func (q *resolutions) add(nic stack.NetworkInterface, r *stack.Route, pkt *stack.PacketBuffer, class hopClass) {
	if class == forTransit {
		q.makeRoomInTransit(nextHopOf(r))
	}
	if h := q.push(nic, r, pkt, class); h != nil {
		q.begin(h, r)
	}
}

// makeRoomInTransit gives up the oldest resolution for forwarded packets if a next hop needs its
// slot. A live neighbour responds long before it is the oldest, whereas in a queue it would wait
// behind all the dead addresses of a scan.
func (q *resolutions) makeRoomInTransit(key Neighbor) {
	q.mu.Lock()
	h := q.hops[key]
	resolving := &q.classes[forTransit].resolving
	if resolving.Len() < maxResolving[forTransit] || (h != nil && h.inResolving.IsListed()) {
		q.mu.Unlock()
		return
	}
	oldest := resolving.First()
	q.remove(oldest)
	q.mu.Unlock()
	q.countDrops(oldest.packets.Len())
	oldest.release()
	// The entries of a scan would otherwise evict those of the other classes.
	q.st.RemoveNeighbor(oldest.key.nic, gv.Protocol(oldest.key.ip()), oldest.key.addr)
}

// push is the part of add that holds the lock. It returns the next hop if its resolution has to
// begin now.
func (q *resolutions) push(nic stack.NetworkInterface, r *stack.Route, pkt *stack.PacketBuffer, class hopClass) *unresolvedHop {
	q.mu.Lock()
	defer q.mu.Unlock()
	key := nextHopOf(r)
	h, exists := q.hops[key]
	moves := exists && q.shouldMove(h, class)
	if moves {
		q.move(h, class)
	} else if exists {
		class = h.class
	}
	c := &q.classes[class]
	switch {
	case exists && h.packets.Len() == maxHopPackets:
		h.packets.Items()[0].DecRef() // RFC 4861, section 7.2.2
		h.packets.Drop(1)
		c.packets--
		q.outErrors.Increment()
		q.reached.AddPeer(limit.NextHopQueue, key.ip())
	case q.closed:
		return nil
	case c.packets == maxClassPackets:
		q.countDrops(1)
		return nil
	case !exists:
		h = &unresolvedHop{key: key, class: class, nic: nic}
		q.hops[key] = h
	}
	h.packets.Push(pkt.Clone())
	c.packets++
	if exists && !moves {
		return nil
	}
	if q.hasSlot(class) {
		c.resolving.Add(&h.inResolving, h)
		return h
	}
	r.Acquire()
	h.route = r
	h.queuedAt = q.st.Clock().NowMonotonic()
	c.waiting.Add(&h.inWaiting, h)
	return nil
}

// hasSlot reports whether a further resolution of a class may begin now. The caller holds q.mu.
func (q *resolutions) hasSlot(class hopClass) bool {
	c := &q.classes[class]
	return c.resolving.Len() < maxResolving[class] && c.waiting.Len() == 0
}

// shouldMove reports whether a next hop is better off in the class of a further packet, because
// it waits for its turn or may be given up. The caller holds q.mu.
func (q *resolutions) shouldMove(h *unresolvedHop, to hopClass) bool {
	hasRoom := q.classes[to].packets+h.packets.Len() < maxClassPackets
	mayBeGivenUp := h.class == forTransit && to != forTransit
	return (h.inWaiting.IsListed() || mayBeGivenUp) && q.hasSlot(to) && hasRoom
}

// move transfers a next hop and its packets to another class, in which it has no slot yet. The
// caller holds q.mu.
func (q *resolutions) move(h *unresolvedHop, to hopClass) {
	q.remove(h)
	h.class = to
	q.hops[h.key] = h
	q.classes[to].packets += h.packets.Len()
}

func (q *resolutions) countDrops(packets int) {
	q.outErrors.IncrementBy(uint64(packets))
	q.reached.Add(limit.NextHops, uint64(packets))
}

// begin makes gVisor resolve a next hop. r is a route through it.
func (q *resolutions) begin(h *unresolvedHop, r *stack.Route) {
	r.ResolvedFields(func(result stack.ResolvedFieldsResult) {
		q.mu.Lock()
		defer q.mu.Unlock()
		if q.hops[h.key] == h {
			q.end(h, result.RouteInfo.RemoteLinkAddress)
		}
	})
}

// learn reports the MAC address of a neighbour, whose packets then need not wait for their turn.
func (q *resolutions) learn(k Neighbor, mac tcpip.LinkAddress) {
	q.mu.Lock()
	defer q.mu.Unlock()
	if h := q.hops[k]; h != nil {
		q.end(h, mac)
	}
}

// end records the result for a next hop, which is empty if the resolution has failed. The caller
// holds q.mu.
func (q *resolutions) end(h *unresolvedHop, mac tcpip.LinkAddress) {
	q.remove(h)
	h.mac = mac
	if mac != "" {
		q.resolved.Push(h)
	} else {
		q.failed.Push(h)
	}
	q.scheduleDelivery()
}

// remove takes a next hop out of the accounts. The caller holds q.mu.
func (q *resolutions) remove(h *unresolvedHop) {
	c := &q.classes[h.class]
	delete(q.hops, h.key)
	c.packets -= h.packets.Len()
	c.waiting.Remove(&h.inWaiting)
	c.resolving.Remove(&h.inResolving)
}

// scheduleDelivery makes a timer call deliver, because gVisor's locks may be held now. The caller
// holds q.mu.
func (q *resolutions) scheduleDelivery() {
	if !q.isDeliveryDue {
		q.isDeliveryDue = true
		q.st.Clock().AfterFunc(0, q.deliver)
	}
}

// deliver sends or fails the packets whose next hop has its result, and begins further resolutions.
func (q *resolutions) deliver() {
	for _, h := range q.takeResults() {
		for _, pkt := range h.packets.Items() {
			if h.mac != "" {
				h.nic.WritePacketToRemote(h.mac, pkt)
			} else {
				q.fail(h.key.nic, pkt)
			}
		}
		h.release()
	}
	for class := range hopClasses {
		for q.beginOldest(class) {
		}
	}
}

// takeResults removes the resolved next hops, and one that has failed. The others wait for later
// turns, because TCP queues only so many errors.
func (q *resolutions) takeResults() (hops []*unresolvedHop) {
	q.mu.Lock()
	defer q.mu.Unlock()
	hops = append(hops, q.resolved.Items()...)
	q.resolved.Drop(len(hops))
	if q.failed.Len() > 0 {
		hops = append(hops, q.failed.Items()[0])
		q.failed.Drop(1)
	}
	q.isDeliveryDue = false
	if q.failed.Len() > 0 {
		q.scheduleDelivery()
	}
	return hops
}

// fail reports "host unreachable" to the socket of a packet, or to its sender if it was forwarded.
func (q *resolutions) fail(nic tcpip.NICID, pkt *stack.PacketBuffer) {
	q.outErrors.Increment()
	ep, _ := q.st.GetNetworkEndpoint(nic, pkt.NetworkProtocolNumber)
	if ep, ok := ep.(stack.LinkResolvableNetworkEndpoint); ok {
		ep.HandleLinkResolutionFailure(pkt)
	}
}

// beginOldest begins the resolution that has waited longest in a class, or drops its packets after
// maxWait. It returns false if no next hop waits, or if the class is at its limit.
func (q *resolutions) beginOldest(class hopClass) bool {
	q.mu.Lock()
	c := &q.classes[class]
	h := c.waiting.First()
	if h == nil || c.resolving.Len() == maxResolving[class] {
		q.mu.Unlock()
		return false
	}
	if q.st.Clock().NowMonotonic().Sub(h.queuedAt) > maxWait {
		q.remove(h)
		q.mu.Unlock()
		q.countDrops(h.packets.Len())
		h.release()
		return true
	}
	c.waiting.Remove(&h.inWaiting)
	c.resolving.Add(&h.inResolving, h)
	r := h.route
	h.route = nil
	q.mu.Unlock()
	q.begin(h, r)
	r.Release()
	return true
}

// count returns how many next hops of a class are unresolved.
func (q *resolutions) count(class hopClass) int {
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.classes[class].resolving.Len() + q.classes[class].waiting.Len()
}

// close frees all packets. Later packets are dropped.
func (q *resolutions) close() {
	q.mu.Lock()
	q.closed = true
	all := append(q.resolved.Items(), q.failed.Items()...)
	q.resolved = fifo.Queue[*unresolvedHop]{}
	q.failed = fifo.Queue[*unresolvedHop]{}
	for _, h := range q.hops {
		q.remove(h)
		all = append(all, h)
	}
	q.mu.Unlock()
	for _, h := range all {
		h.release()
	}
}

// Resolving returns the neighbours for whose MAC address packets are queued. Any goroutine may call
// it, as well as IsResolving and Unresolved.
func (m *Manager) Resolving() []Neighbor {
	q := &m.neighbors.resolutions
	q.mu.Lock()
	defer q.mu.Unlock()
	return sortedNeighbors(q.hops)
}

// IsResolving reports whether Resolving would return a neighbour.
func (m *Manager) IsResolving(k Neighbor) bool {
	q := &m.neighbors.resolutions
	q.mu.Lock()
	defer q.mu.Unlock()
	return q.hops[k] != nil
}

// Unresolved returns how many neighbours Resolving would return.
func (m *Manager) Unresolved() int {
	q := &m.neighbors.resolutions
	q.mu.Lock()
	defer q.mu.Unlock()
	return len(q.hops)
}
