package stack

import (
	"net/netip"
	"slices"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"
	"gvisor.dev/gvisor/pkg/waiter"
)

// A request is a connection that a peer opens to another host, or the datagrams that it sends there,
// until it is established or refused. The peer gets no answer before the program accepts or refuses it.
type request struct {
	in          *interceptor
	number      uint64
	id          stack.TransportEndpointID
	nic         tcpip.NICID
	local, peer netip.AddrPort
	packets     []*stack.PacketBuffer // the last SYN, or the first datagrams
	bytes       int                   // in packets
	timer       *timers.Timer
	s           *socket // which an accept has returned; nil: none yet
	shaking     bool    // the program has accepted it, and the handshake of TCP is under way
	giveBack    func()  // ends the use of the borrowed address in the handshake
}

// A request holds at most heldDatagrams, and heldBytes. Others are dropped.
const (
	heldDatagrams = 16
	heldBytes     = 64 << 10
)

func (in *interceptor) newRequest(id stack.TransportEndpointID, nic tcpip.NICID) *request {
	h := in.s.h
	in.made++
	in.open.Add(1)
	r := &request{
		in: in, number: in.made, id: id, nic: nic,
		local: h.net.AddrPort(tcpip.FullAddress{NIC: nic, Addr: id.LocalAddress, Port: id.LocalPort}),
		peer:  h.net.AddrPort(tcpip.FullAddress{NIC: nic, Addr: id.RemoteAddress, Port: id.RemotePort}),
	}
	r.timer = h.clock.AfterFunc(in.cfg.Timeout, func() { r.refuse(syscall.ETIMEDOUT) })
	in.requests[id] = r
	in.waiting = append(in.waiting, r)
	in.peers().add(r.countedPeer())
	h.readySockets.add(in.s)
	return r
}

func (r *request) countedPeer() netip.Addr { return peerOf(r.peer.Addr().WithZone("")) }

// hold keeps a packet for the answer. Of several SYNs it keeps the last one, so that the peer measures
// the round trip by its timestamp.
func (r *request) hold(pkt *stack.PacketBuffer) {
	size := pkt.Data().Size()
	switch {
	case r.in.s.network.Stream():
		r.release()
	case len(r.packets) == heldDatagrams || len(r.packets) > 0 && r.bytes+size > heldBytes:
		r.in.s.h.bridgeOf(pkt.NICID).Drop(dropInterceptFull) // not r.nic, which may have failed
		return
	}
	r.packets = append(r.packets, pkt.Clone())
	r.bytes += size
}

func (r *request) release() {
	for _, pkt := range r.packets {
		pkt.DecRef()
	}
	r.packets, r.bytes = nil, 0
}

// open makes the socket that an accept returns. Its endpoint is never used: establish replaces it.
func (r *request) open() error {
	l, wq := r.in.s, new(waiter.Queue)
	ep, err := l.h.st.NewEndpoint(r.transport(), gv.Protocol(r.peer.Addr()), wq)
	if err != nil {
		return gv.Errno(err)
	}
	r.s = l.h.newSocket(l.network, ep, wq)
	r.s.request = r
	return nil
}

func (r *request) transport() tcpip.TransportProtocolNumber { return r.in.keys[0].transport }

// execute executes an op on a socket that has no connection yet.
func (r *request) execute(op *api.Op) {
	switch op.Kind {
	case api.KindConnect:
		switch {
		case unmapped(op.Addr) != unmapped(r.peer):
			finish(op, syscall.EINVAL)
		case r.s.connects.Len() > 0:
			finish(op, syscall.EALREADY)
		default:
			r.s.connects.Push(op)
			r.accept()
		}
	case api.KindClose:
		r.s.executeClose(op)
	case api.KindName:
		r.s.names(op)
		finish(op, nil)
	default:
		finish(op, syscall.ENOTCONN)
	}
}

func unmapped(a netip.AddrPort) netip.AddrPort {
	return netip.AddrPortFrom(a.Addr().Unmap().WithZone(""), a.Port())
}

func (r *request) accept() {
	if r.shaking {
		return // a connect was cancelled, and this is another one
	}
	h := r.in.s.h
	r.giveBack = h.intercepts.transit.Borrow(r.nic, r.id.LocalAddress)
	route, err := h.st.FindRoute(r.nic, r.id.LocalAddress, r.id.RemoteAddress, gv.Protocol(r.peer.Addr()), false)
	if err != nil {
		r.end(gv.Errno(err))
		return
	}
	route.Release()
	if r.transport() == udp.ProtocolNumber {
		r.acceptDatagrams()
		return
	}
	r.shaking = true
	r.timer.Stop()
	r.checkHandshake(r.in.cfg.Timeout)
	bridge.QueueSegment(h.st, r.in.s.ep.(stack.TransportEndpoint), r.id, r.packets[0])
}

// handshakeInterval is how often a handshake is checked. gVisor does not report that one has failed. After
// a reset by the peer the host checks at once.
const handshakeInterval = time.Second

// checkHandshake ends the request if its handshake fails, or is not over after left.
func (r *request) checkHandshake(left time.Duration) {
	r.timer = r.in.s.h.clock.AfterFunc(min(left, handshakeInterval), func() {
		switch left -= handshakeInterval; {
		case r.endIfFailed():
		case left <= 0:
			r.refuse(syscall.ETIMEDOUT)
		default:
			r.checkHandshake(left)
		}
	})
}

func (r *request) endIfFailed() bool {
	if h := r.in.s.h; h.intercepts.transit.Connection(r.nic, tcp.ProtocolNumber, r.id) != nil || h.flows.find(r.id) != nil {
		return false
	}
	r.end(syscall.ECONNRESET)
	return true
}

// acceptDatagrams makes a connected endpoint, which receives the datagrams that were held.
func (r *request) acceptDatagrams() {
	h, wq := r.in.s.h, new(waiter.Queue)
	var ep tcpip.Endpoint
	var err tcpip.Error
	h.intercepts.transit.Bind(r.id.LocalAddress, func() {
		ep, err = udp.NewForwarderRequest(h.st, r.id, r.packets[0]).CreateEndpoint(wq)
	})
	if err != nil {
		r.end(gv.Errno(err))
		return
	}
	for _, pkt := range r.packets[1:] {
		ep.(stack.TransportEndpoint).HandlePacket(r.id, pkt)
	}
	ep.SocketOptions().SetReceivePacketInfo(true)
	ep.SocketOptions().SetIPv6ReceivePacketInfo(true)
	r.establish(ep, wq)
}

// establish completes the connect of an accepted request. The socket gets the endpoint of the
// connection.
func (r *request) establish(ep tcpip.Endpoint, wq *waiter.Queue) {
	s, h := r.s, r.in.s.h
	s.wq.EventUnregister(&s.entry)
	s.ep.Close()
	s.ep, s.wq, s.request = ep, wq, nil
	wq.EventRegister(&s.entry)
	if s.network.Stream() {
		s.beginAccepted(r.in.s, r.countedPeer())
	} else {
		s.peer = r.peer
		h.datagrams.add(s)
		h.intercepts.conversations.begin(r)
	}
	r.forget()
	if op := s.connects.Pop(); op != nil {
		op.Local, op.Peer = r.local, r.peer
		finish(op, nil)
	}
	h.readySockets.add(s)
}

func (r *request) forget() {
	r.timer.Stop()
	r.release()
	if r.giveBack != nil {
		r.giveBack()
	}
	delete(r.in.requests, r.id)
	r.in.open.Add(-1)
	r.in.peers().remove(r.countedPeer())
	if r.s == nil {
		r.in.waiting = slices.DeleteFunc(r.in.waiting, func(o *request) bool { return o == r })
	}
}

// refuse ends the request, and reports that to the peer. cause is the error of ops on its socket.
func (r *request) refuse(cause error) {
	h := r.in.s.h
	if r.shaking {
		if half, ok := h.intercepts.transit.Connection(r.nic, tcp.ProtocolNumber, r.id).(*tcp.Endpoint); ok {
			half.Abort()
		}
	}
	h.refuse(r.transport(), r.id, r.packets[0])
	r.end(cause)
}

// end ends the request without a connection.
func (r *request) end(cause error) {
	r.forget()
	if s := r.s; s != nil {
		s.request = nil
		s.failure = cause
		s.end(cause)
		s.h.sockets.forget(s) // the program may never close it
	}
}
