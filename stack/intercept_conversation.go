package stack

import (
	"container/list"
	"net/netip"
	"slices"
	"syscall"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"
)

// conversations bounds the accepted UDP requests by Limits.Conns and Limits.ConnsPerPeer, apart from TCP
// connections. UDP has no close, so most conversations are over long before InterceptConfig.Idle ends them.
// At a limit the one that has been idle for longest gives way to the new one, as in a NAT. The struct is used
// under the lock of the turn only.
type conversations struct {
	all      byLastUse
	ofPeer   map[netip.Addr]*byLastUse // by peerOf
	requests peerCounts                // that have no answer yet
}

// A conversation is the datagrams between a peer and an address of another host.
type conversation struct {
	s             *socket
	peer          netip.Addr
	id            stack.TransportEndpointID
	nic           tcpip.NICID
	headers       []byte        // IP and UDP, of the first datagram: see refuse
	seen          uint64        // datagrams at the last call of wasUsed
	idle          *timers.Timer // nil: InterceptConfig.Idle is zero
	inAll, inPeer *list.Element
}

// begin makes the socket of an established request a conversation.
func (cs *conversations) begin(r *request) {
	s, first := r.s, r.packets[0]
	c := &conversation{
		s: s, peer: r.countedPeer(), id: r.id, nic: first.NICID,
		headers: slices.Concat(first.NetworkHeader().Slice(), first.TransportHeader().Slice()),
	}
	c.seen = c.datagrams()
	own := cs.ofPeer[c.peer]
	if own == nil {
		own = new(byLastUse)
	}
	own.makeRoom(s.h.limits.ConnsPerPeer)
	cs.all.makeRoom(s.h.limits.Conns)
	cs.ofPeer[c.peer] = own
	c.inAll, c.inPeer = cs.all.PushBack(c), own.PushBack(c)
	s.conversation = c
	if d, seen := r.in.cfg.Idle, c.seen; d > 0 {
		c.idle = s.h.clock.AfterFunc(d, func() {
			if c.datagrams() == seen {
				c.expire()
				return
			}
			seen = c.datagrams()
			c.idle.Reset(d)
		})
	}
}

// byLastUse is a list of conversations, the one that has been idle for longest first. A datagram costs nothing:
// the order comes from the counters of the endpoints, which are read whenever a quarter of the list is new.
type byLastUse struct {
	list.List
	added int // since the counters were read
}

// makeRoom ends conversations until one more fits.
func (l *byLastUse) makeRoom(limit int) {
	if l.added++; l.added > l.Len()/4 {
		l.added = 0
		for e, n := l.Front(), l.Len(); n > 0; n-- {
			c := e.Value.(*conversation)
			e = e.Next()
			c.wasUsed()
		}
	}
	for l.Len() >= limit {
		if c := l.Front().Value.(*conversation); !c.wasUsed() {
			c.expire()
		}
	}
}

// datagrams returns how many were received and sent.
func (c *conversation) datagrams() uint64 {
	count := c.s.ep.Stats().(*tcpip.TransportEndpointStats)
	return count.PacketsReceived.Value() + count.PacketsSent.Value()
}

// wasUsed reports whether there were datagrams since the last call. If so, it moves c to the end of its lists.
func (c *conversation) wasUsed() bool {
	n := c.datagrams()
	if n == c.seen {
		return false
	}
	c.seen = n
	cs := &c.s.h.intercepts.conversations
	cs.all.MoveToBack(c.inAll)
	cs.ofPeer[c.peer].MoveToBack(c.inPeer)
	return true
}

// expire ends an idle conversation. The peer's next datagram is a new request.
func (c *conversation) expire() {
	c.forget()
	c.s.abort(syscall.ETIMEDOUT)
}

// close is called when the program closes the socket. api.Linger(0) makes that a refusal, as it makes a reset in TCP.
func (c *conversation) close() {
	c.forget()
	if c.s.closeResets() {
		c.refuse()
	}
}

// refuse sends the peer an ICMP error, which quotes the headers of its first datagram.
func (c *conversation) refuse() {
	pkt := stack.NewPacketBuffer(stack.PacketBufferOptions{Payload: buffer.MakeWithData(c.headers)})
	defer pkt.DecRef()
	pkt.NetworkHeader().Consume(len(c.headers) - header.UDPMinimumSize)
	pkt.TransportHeader().Consume(header.UDPMinimumSize)
	pkt.NICID, pkt.NetworkProtocolNumber, pkt.TransportProtocolNumber = c.nic, gv.Protocol(c.peer), udp.ProtocolNumber
	c.s.h.refuse(udp.ProtocolNumber, c.id, pkt)
}

func (c *conversation) forget() {
	c.s.conversation = nil
	if c.idle != nil {
		c.idle.Stop()
	}
	cs := &c.s.h.intercepts.conversations
	cs.all.Remove(c.inAll)
	own := cs.ofPeer[c.peer]
	if own.Remove(c.inPeer); own.Len() == 0 {
		delete(cs.ofPeer, c.peer)
	}
}
