package stack

import (
	"net"
	"net/netip"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/roster"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv6"
	"gvisor.dev/gvisor/pkg/tcpip/transport/icmp"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"
	"gvisor.dev/gvisor/pkg/waiter"
)

// socket is an endpoint of gVisor, or a flow, with the ops that wait for it. It is used under the
// lock of the turn only, except for NotifyEvent and queued.
type socket struct {
	// Each read and write of a flow uses these, so they share two cache lines.
	h           *Host
	flow        *flow        // of a connection on Ringtail's TCP
	failure     error        // why the socket failed while it was open, such as that no device is left
	ackedWrites *ackedWrites // of a stream whose writes complete when they are acknowledged; else nil
	linger      lingering
	idleAt      int64    // when it is idle unless it is used again, by clock.present: see isIdle
	shut        api.Shut // the directions that were shut down
	finPending  bool     // the FIN follows the writes that wait
	closed      bool
	unfinished  bool // closed while a write was incomplete: the connection ends by a reset

	reads, writes, accepts, connects waitList

	number        uint64
	listed        roster.Place[socket] // in Host.sockets, and after its close in peers.closing
	ep            tcpip.Endpoint       // nil if it has a flow
	*endpointOnly                      // likewise

	interceptor  *interceptor  // of a socket that intercepts
	request      *request      // of a socket that an interceptor has returned, until the program accepts it
	conversation *conversation // of such a UDP socket, from then on

	countedPeer netip.Addr // of an accepted connection: the peer, by which Limits.ConnsPerPeer counts it
	congestion  string     // api.Congestion, for the flows to come; empty: the host's
	writing     writing
	afterFin    waitList // writes submitted after a shutdown with finPending: they fail in their order

	network    api.Network
	dialed     bool // a handshake has been started, and no connect has returned its result yet
	connected  bool // a stream that is, or was, connected
	blocked    bool // in h.blockedWriters
	queued     bool // in h.readySockets; guarded by its lock
	coalescing bool // in h.coalescing

	fragments                         bool // of a datagram socket: its packets have an ID; see allowFragments
	dontFragment                      bool // api.DontFragment
	reuseSet                          bool // the program has set api.ReuseAddr
	fixedReadBuffer, fixedWriteBuffer bool // likewise the size of a buffer, which then does not grow
	allowsFastSend                    bool // of a UDP socket: no option needs gVisor to send its datagrams; see routeKey
	loopback                          bool // bound to a loopback address

	port    uint16 // under which socketTable.byPort has it, or 0
	claimed uint16 // its port in cores.bound, or 0
}

// endpointOnly is the part of a socket that a flow does not need. Idle connections are smaller without it.
type endpointOnly struct {
	wq        *waiter.Queue
	entry     waiter.Entry
	joined    map[membership]func() error // with the functions of netconf.Manager.Join that end them
	peer      netip.AddrPort              // of a connected datagram socket
	localAddr tcpip.FullAddress           // if allowsFastSend, once the socket has a port

	portIsIPv4 bool // its port is reserved for IPv4 only, even if the socket is of both IP versions

	inUnconnected roster.Place[socket] // see socketTable
	conn          *endpointConn        // of a stream on gVisor's TCP, once it is dialed or accepted

	// Of a stream of a host with several cores.
	forAllCores bool         // if it listens, it does so on all of them
	options     []api.Option // that the program has set, if forAllCores
	shared      *sharedListener
}

var _ api.Socket = (*socket)(nil)

func (s *socket) Number() uint64 { return s.number }

// NotifyEvent implements waiter.EventListener. gVisor calls it under locks of the
// endpoint, so it only adds the socket to the ready list.
func (s *socket) NotifyEvent(waiter.EventMask) { s.h.readySockets.add(s) }

func (h *Host) newSocket(n api.Network, ep tcpip.Endpoint, wq *waiter.Queue) *socket {
	if h.lastNumber++; h.core != nil {
		h.lastNumber += uint64(len(h.core.all) - 1) // so the numbers of the cores differ
	}
	s := h.newSockets.New()
	*s = socket{h: h, number: h.lastNumber, network: n, ep: ep, endpointOnly: &endpointOnly{wq: wq}, failure: h.down}
	s.entry.Init(s, waiter.ReadableEvents|waiter.WritableEvents|waiter.EventErr|waiter.EventHUp)
	wq.EventRegister(&s.entry)
	for _, l := range s.lists() {
		l.count = &h.sockets.waiting
	}
	h.sockets.Add(&s.listed, s)
	return s
}

// open executes api.KindSocket.
func (h *Host) open(op *api.Op) {
	transport, network := udp.ProtocolNumber, ipv6.ProtocolNumber
	switch op.Network {
	case api.TCP, api.TCP4, api.TCP6:
		transport = tcp.ProtocolNumber
	case api.UDP, api.UDP4, api.UDP6:
	case api.ICMP4:
		transport = icmp.ProtocolNumber4
	case api.ICMP6:
		transport = icmp.ProtocolNumber6
	default:
		finish(op, syscall.EAFNOSUPPORT)
		return
	}
	switch op.Network {
	case api.TCP4, api.UDP4, api.ICMP4:
		network = ipv4.ProtocolNumber
	}
	wq := new(waiter.Queue)
	ep, err := h.st.NewEndpoint(transport, network, wq)
	if err != nil {
		finish(op, gv.Errno(err))
		return
	}
	ep.SocketOptions().SetV6Only(op.Network == api.TCP6 || op.Network == api.UDP6)
	s := h.newSocket(op.Network, ep, wq)
	s.forAllCores = h.core != nil && op.Mark == forAllCores
	if transport == udp.ProtocolNumber {
		s.allowsFastSend = true
		h.datagrams.add(s)
	}
	ep.SocketOptions().SetReceivePacketInfo(true)
	ep.SocketOptions().SetIPv6ReceivePacketInfo(true)
	h.sockets.update(s)
	op.NewSock = s
	finish(op, nil)
}

// serve executes waiting ops, each list in order until an op has to wait again.
func (s *socket) serve() {
	if s.closed {
		s.resetUnfinished()
		s.checkLinger()
		return
	}
	if s.failure != nil {
		return
	}
	if s.request != nil {
		return // its ops end with the request
	}
	if s.interceptor != nil {
		s.interceptor.collect()
	}
	s.updateConnected()
	s.progress(&s.connects, s.tryConnect)
	s.progress(&s.accepts, s.accept)
	if l := s.sharedListener(); l != nil {
		l.serve(s)
	}
	s.endReader()
	s.progress(&s.reads, s.read)
	s.progressWrites()
	s.completeAcked()
	s.endWrites()
}

func (s *socket) bind(op *api.Op) {
	if s.connected {
		finish(op, syscall.EISCONN)
		return
	}
	if err := s.h.net.CheckZone(op.Addr.Addr(), syscall.ENODEV); err != nil {
		finish(op, err)
		return
	}
	if s.network.Stream() && (s.isTaken(op.Addr) || !s.claimPort(binding{at: op.Addr})) {
		finish(op, syscall.EADDRINUSE)
		return
	}
	at := s.fullAddress(op.Addr)
	if at.NIC == 0 {
		at.NIC = s.h.net.Owner(op.Addr.Addr())
	}
	s.reuseByDefault()
	err := s.ep.Bind(at)
	s.h.sockets.update(s)
	if err == nil {
		s.portIsIPv4 = op.Addr.Addr().Is4()
	}
	s.updateClaim()
	s.loopback = s.loopback || err == nil && op.Addr.Addr().Unmap().IsLoopback()
	s.names(op)
	if ip := op.Addr.Addr(); ip.Unmap().IsMulticast() || at.Addr == header.IPv4Broadcast || s.h.st.IsSubnetBroadcast(0, gv.Protocol(ip), at.Addr) {
		s.allowsFastSend = false // these are no source addresses
	}
	finish(op, gv.PortErrno(err, syscall.EADDRINUSE))
}

// names fills in the addresses of the socket.
func (s *socket) names(op *api.Op) { op.Local, op.Peer = s.addresses() }

func (s *socket) addresses() (local, peer netip.AddrPort) {
	if s.request != nil {
		return s.request.local, s.request.peer
	}
	if s.interceptor != nil {
		return s.name(tcpip.FullAddress{}), peer
	}
	local = s.name(s.localAddress())
	if f := s.flow; f != nil {
		if _, a := f.addresses(); f.State() < tcpconn.Closed {
			peer = s.name(a)
		}
	} else if a, err := s.ep.GetRemoteAddress(); err == nil {
		peer = s.name(a)
	}
	return local, peer
}

// name translates an address of the socket. If there is none it returns the
// wildcard of the socket's family.
func (s *socket) name(a tcpip.FullAddress) netip.AddrPort {
	ap := s.h.net.AddrPort(a)
	if !ap.Addr().IsValid() {
		any := netip.IPv6Unspecified()
		if s.network == api.TCP4 || s.network == api.UDP4 || s.network == api.ICMP4 {
			any = netip.IPv4Unspecified()
		}
		ap = netip.AddrPortFrom(any, a.Port)
	}
	return ap
}

// close ends the ops that wait, and closes the endpoint. The endpoint still sends
// the bytes that it has accepted, in the background.
func (s *socket) close() {
	if s.interceptor != nil {
		s.interceptor.close()
	}
	if s.request != nil {
		s.request.refuse(net.ErrClosed)
	}
	if s.conversation != nil {
		s.conversation.close()
	}
	s.closed = true
	s.h.sockets.forget(s)
	s.updateClaim()
	s.end(net.ErrClosed)
	if l := s.sharedListener(); l != nil {
		l.serve(s) // the next accept may be waiting for s
	}
	s.leaveAll()
	if s.unfinished {
		s.closeUnfinished()
	} else {
		s.release()
	}
	s.h.datagrams.remove(s)
	if s.ackedWrites != nil {
		s.untrackAcks()
	}
	if s.connected || s.dialed {
		s.h.peers.addClosing(s)
	}
}

// abort resets the connection. It ends the ops that wait, and all later ones except
// a close, with err.
func (s *socket) abort(err error) {
	s.reset(err)
	s.failure = err
	s.end(err)
	s.checkLinger()
}

func (s *socket) end(err error) {
	s.writing = writing{}
	s.ackedWrites.fail(err)
	s.endReads(err)
	for _, l := range [...]*waitList{&s.writes, &s.afterFin} {
		for op := l.Pop(); op != nil; op = l.Pop() {
			finish(op, err)
		}
	}
}

// endReads ends the ops that wait, except the writes.
func (s *socket) endReads(err error) {
	s.endReader()
	if l := s.sharedListener(); l != nil && l.original == s {
		l.fail(err)
	}
	for _, l := range [...]*waitList{&s.connects, &s.accepts, &s.reads} {
		for op := l.Pop(); op != nil; op = l.Pop() {
			finish(op, err)
		}
	}
}

// lists returns the lists of waiting ops.
func (s *socket) lists() [5]*waitList {
	return [...]*waitList{&s.connects, &s.accepts, &s.reads, &s.writes, &s.afterFin}
}
