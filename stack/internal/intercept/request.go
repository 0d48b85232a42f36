package intercept

import (
	"io"
	"net/netip"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/ilist"
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
	"github.com/ringtail-net/ringtail/stack/internal/limit"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"
	"gvisor.dev/gvisor/pkg/waiter"
)

// An Owner is the socket of a request.
type Owner interface {
	// Answer is called when a TCP request is accepted. It returns true if the owner makes the handshake itself, and then calls
	// [Request.End]. Otherwise gVisor makes it.
	Answer(id stack.TransportEndpointID, nic tcpip.NICID, synHeader []byte) bool
	// Established passes the connected endpoint of an accepted request, which was made with wq. s is nil for TCP.
	Established(ep tcpip.Endpoint, wq *waiter.Queue, s *Session)
	// Failed is called when the request has ended without a connection, and when its UDP session has expired.
	Failed(error)
}

// A Request is a connection that a peer opens to another host, or the datagrams that it sends there, until the request is
// established or refused. The peer gets no answer before the program accepts or refuses it.
type Request struct {
	l        *Listener
	owner    Owner // nil: none yet
	number   uint64
	id       stack.TransportEndpointID
	nic      tcpip.NICID
	packets  []*stack.PacketBuffer // the last SYN, or the first datagrams
	bytes    int                   // of memory, in packets
	timer    *timers.Timer
	shaking  bool   // the program has accepted it, and the handshake of TCP is under way
	opened   bool   // Listener.Open has made it, and its first datagram
	giveBack func() // ends the use of the borrowed address in the handshake

	inWaiting ilist.Node[Request]
	inBacklog limit.FairPlace[Request]
	staleAt   int64 // from when on any new request may evict it from a full backlog, or timers.Never
}

// heldBytes bounds the memory of the datagrams that a request holds. Further datagrams are dropped. It is the receive buffer
// of the socket that gets them.
const heldBytes = stack.DefaultBufferSize

// newRequest returns a request that the caller has counted for its peer, or nil if it finds no place in a backlog of the given
// capacity.
func (l *Listener) newRequest(id stack.TransportEndpointID, nic tcpip.NICID, capacity int) *Request {
	l.made++
	r := &Request{l: l, number: l.made, id: id, nic: nic, staleAt: timers.Never}
	victim, added := l.backlog.add(r, capacity, l.table.cfg.Clock.Present())
	if !added {
		return nil
	}
	if victim != nil {
		victim.l.table.cfg.Post(victim.evict)
	}
	r.timer = l.table.cfg.Clock.AfterFunc(l.cfg.Timeout, func() { r.Refuse(syscall.ETIMEDOUT) })
	l.requests[id] = r
	l.waiting.Add(&r.inWaiting, r)
	l.wake()
	return r
}

// Addresses returns the address that the peer wants to reach, and the peer's address.
func (r *Request) Addresses() (local, peer tcpip.FullAddress) {
	return tcpip.FullAddress{NIC: r.nic, Addr: r.id.LocalAddress, Port: r.id.LocalPort},
		tcpip.FullAddress{NIC: r.nic, Addr: r.id.RemoteAddress, Port: r.id.RemotePort}
}

// Take gives a result of [Listener.Next] its owner.
func (r *Request) Take(o Owner) { r.owner = o }

func (r *Request) countedPeer() netip.Addr { return limit.PeerOf(gv.IP(r.id.RemoteAddress)) }

// hold keeps a packet for the answer. Of several SYNs it keeps the last one, so that the peer measures the RTT by its timestamp.
func (r *Request) hold(pkt *stack.PacketBuffer) {
	size := memorySize(pkt)
	switch {
	case r.l.isTCP():
		r.release()
	case r.bytes+size > heldBytes:
		r.l.table.cfg.Drop(pkt.NICID, DropFull) // not r.nic, which may have failed
		return
	}
	r.packets = append(r.packets, pkt.Clone())
	r.bytes += size
}

// memorySize returns how many bytes of heap a packet holds. gVisor's MemSize counts only the bytes
// that are in use, but a reassembled datagram keeps a buffer for each of its fragments.
func memorySize(pkt *stack.PacketBuffer) int {
	const viewSize = 96 // a buffer.View and the header of its chunk
	size := stack.PacketBufferStructSize
	views, _ := pkt.AsViewList()
	for v := views.Front(); v != nil; v = v.Next() {
		size += viewSize + v.Capacity()
	}
	return size
}

func (r *Request) release() {
	for _, pkt := range r.packets {
		pkt.DecRef()
	}
	r.packets, r.bytes = nil, 0
}

// Accept answers the peer. The owner gets the result, for UDP before Accept returns. A second call does nothing.
func (r *Request) Accept() {
	if r.shaking {
		return
	}
	t := r.l.table
	r.giveBack = t.transit.Borrow(r.nic, r.id.LocalAddress)
	route, err := t.cfg.Stack.FindRoute(r.nic, r.id.LocalAddress, r.id.RemoteAddress, gv.Protocol(gv.IP(r.id.RemoteAddress)), false)
	if err != nil {
		r.End(gv.Errno(err))
		return
	}
	route.Release()
	if !r.l.isTCP() {
		r.acceptDatagrams()
		return
	}
	r.shaking = true
	r.l.backlog.beginHandshake(r, t.cfg.Clock.Present())
	if r.timer.Reset(r.l.cfg.Timeout); r.owner.Answer(r.id, r.nic, r.packets[0].TransportHeader().Slice()) {
		return
	}
	r.timer.Stop()
	r.checkHandshake(r.l.cfg.Timeout)
	iplayer.QueueSegment(t.cfg.Stack, r.l.ep.(stack.TransportEndpoint), r.id, r.packets[0])
}

// handshakeInterval is how often a handshake is checked, because gVisor does not report that one has failed. After a reset
// by the peer it is checked at once.
const handshakeInterval = time.Second

// checkHandshake ends the request if its handshake fails, or is not over after left.
func (r *Request) checkHandshake(left time.Duration) {
	r.timer = r.l.table.cfg.Clock.AfterFunc(min(left, handshakeInterval), func() {
		switch left -= handshakeInterval; {
		case r.endIfFailed():
		case left <= 0:
			r.Refuse(syscall.ETIMEDOUT)
		default:
			r.checkHandshake(left)
		}
	})
}

func (r *Request) endIfFailed() bool {
	if t := r.l.table; t.transit.Connection(r.nic, tcp.ProtocolNumber, r.id) != nil {
		return false
	}
	r.End(syscall.ECONNRESET)
	return true
}

// acceptDatagrams makes a connected endpoint, which receives the datagrams that were held.
func (r *Request) acceptDatagrams() {
	t, wq := r.l.table, new(waiter.Queue)
	var ep tcpip.Endpoint
	var err tcpip.Error
	t.transit.Bind(r.id.LocalAddress, func() {
		ep, err = udp.NewForwarderRequest(t.cfg.Stack, r.id, r.packets[0]).CreateEndpoint(wq)
	})
	if err != nil {
		r.End(gv.Errno(err))
		return
	}
	if r.opened {
		ep.Read(io.Discard, tcpip.ReadOptions{})
	}
	for _, pkt := range r.packets[1:] {
		ep.(stack.TransportEndpoint).HandlePacket(r.id, pkt)
	}
	r.establish(ep, wq, t.newSession(r, ep))
}

func (r *Request) establish(ep tcpip.Endpoint, wq *waiter.Queue, s *Session) {
	r.owner.Established(ep, wq, s)
	r.forget()
}

func (r *Request) forget() {
	r.timer.Stop()
	r.release()
	if r.giveBack != nil {
		r.giveBack()
	}
	delete(r.l.requests, r.id)
	r.l.backlog.remove(r)
	r.l.uncount(gv.IP(r.id.RemoteAddress))
	r.l.waiting.Remove(&r.inWaiting)
}

// Refuse ends the request, and reports that to the peer by a reset or an ICMP error. The owner gets cause.
func (r *Request) Refuse(cause error) {
	t := r.l.table
	if r.shaking {
		if half, ok := t.transit.Connection(r.nic, tcp.ProtocolNumber, r.id).(*tcp.Endpoint); ok {
			half.Abort()
		}
	}
	t.refuse(r.l.keys[0].transport, r.id, r.packets[0])
	r.End(cause)
}

// End ends the request without a packet to the peer. The owner gets cause, unless that is nil because it has its connection.
func (r *Request) End(cause error) {
	if r.forget(); r.owner != nil && cause != nil {
		r.owner.Failed(cause)
	}
}
