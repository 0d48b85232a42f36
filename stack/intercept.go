package stack

import (
	"cmp"
	"maps"
	"net"
	"net/netip"
	"slices"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv6"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"
)

// Intercept accepts connections and datagrams that are addressed to other hosts.
//
//   - gVisor's Forwarder is not used, because it starts a goroutine for each SYN, and a simulation would not repeat.
//     The host keeps the SYN. When the program accepts, a listener of gVisor on a loopback address gets it.
//   - The address is borrowed for its connections only. gVisor's way, a promiscuous interface that spoofs, has every
//     address: it answers all pings, and cannot connect to the real destination. Segments and datagrams bypass the IP
//     layer, which has the address only while it processes a fragment or an ICMP error.
//   - A request is a socket without a connection. Connect accepts it and Close refuses it, so transports and
//     simulations need no new op.
//   - UDP conversations count apart from TCP, and an idle one gives way to a new one. UDP has no close, so a resolver
//     reaches any limit within seconds, and behind a TUN all programs of a machine are one peer.
//
// The price: the peer's handshake waits for the program, and one port of a loopback address is in use. A host that
// forwards packets cannot intercept them.

// intercepts has the sockets that intercept packets to other hosts: api.InterceptConfig. It is used
// within turns only.
type intercepts struct {
	transit       *bridge.Transit // nil: there was no such socket yet
	sockets       map[interceptKey]*interceptor
	conversations conversations
}

// An interceptKey is a pair of a transport and an IP protocol. Only one socket at a time can intercept the
// packets of a pair.
type interceptKey struct {
	transport tcpip.TransportProtocolNumber
	network   tcpip.NetworkProtocolNumber
}

// An interceptor is a socket that intercepts. If it is one of TCP its endpoint listens at a loopback
// address, which no peer can reach. The endpoint gets the first segments of the requests that the
// program accepts, and gVisor makes their connections as for any listener.
type interceptor struct {
	s             *socket
	cfg           api.InterceptConfig
	keys          []interceptKey
	requests      map[stack.TransportEndpointID]*request // without an answer, or in their handshake
	waiting       []*request                             // those that no accept has returned, the oldest first
	resetRequests []*request                             // those whose peer has sent a reset during the handshake
	open          *atomic.Int64                          // counts the requests, with those of the copies on other cores
	made          uint64                                 // counts requests
}

// The defaults of api.InterceptConfig.
const (
	defaultInterceptBacklog = 1024
	defaultInterceptTimeout = 30 * time.Second
)

// The reasons for which packets to other hosts are dropped.
const (
	dropNotIntercepted = "not-intercepted"
	dropInterceptFull  = "intercept-backlog"
)

// intercept makes a new socket an interceptor.
func (s *socket) intercept(cfg api.InterceptConfig) error {
	h := s.h
	if cfg.Backlog < 0 || cfg.Timeout < 0 || cfg.Idle < 0 || s.interceptor != nil {
		return syscall.EINVAL
	}
	if s.network.Stream() && h.drain.begun {
		return net.ErrClosed // as for any listener
	}
	setDefault(&cfg.Backlog, defaultInterceptBacklog)
	setDefault(&cfg.Timeout, defaultInterceptTimeout)
	in := &interceptor{s: s, cfg: cfg, open: new(atomic.Int64), requests: map[stack.TransportEndpointID]*request{}}
	transport, loopback := udp.ProtocolNumber, netip.IPv6Loopback()
	if s.network.Stream() {
		transport = tcp.ProtocolNumber
	}
	if hasFamily(s.network, netip.IPv4Unspecified()) {
		in.keys = append(in.keys, interceptKey{transport, ipv4.ProtocolNumber})
	}
	if hasFamily(s.network, netip.IPv6Unspecified()) {
		in.keys = append(in.keys, interceptKey{transport, ipv6.ProtocolNumber})
	} else {
		loopback = netip.AddrFrom4([4]byte{127, 0, 0, 1})
	}
	for _, k := range in.keys {
		if h.intercepts.sockets[k] != nil {
			return syscall.EADDRINUSE
		}
	}
	if err := h.beginTransit(); err != nil {
		return err
	}
	if err := s.ep.Bind(tcpip.FullAddress{Addr: gv.Address(loopback)}); err != nil {
		return gv.Errno(err)
	}
	if s.network.Stream() {
		// gVisor uses SYN cookies for the last place but one, and would not find the connection again.
		if err := s.ep.Listen(cfg.Backlog + 2); err != nil {
			return gv.Errno(err)
		}
	}
	s.interceptor = in
	for _, k := range in.keys {
		h.intercepts.sockets[k] = in
	}
	return nil
}

// beginTransit makes the bridges pass on packets to other hosts. It fails if no device delivers them, or if the
// host forwards them itself.
func (h *Host) beginTransit() error {
	if h.intercepts.transit != nil {
		return nil
	}
	if err := h.net.AcceptAny(); err != nil {
		return err
	}
	t := bridge.NewTransit(h.st)
	t.Intercept, t.HandshakeReset = h.interceptPacket, h.interceptReset
	for _, i := range h.links {
		i.bridge.SetTransit(i.id, t)
	}
	h.intercepts = intercepts{transit: t, sockets: map[interceptKey]*interceptor{}}
	h.intercepts.conversations.ofPeer = map[netip.Addr]*byLastUse{}
	h.onOtherCores(func(c *Host) { // their IP layer would drop what they have to pass to this one
		if !c.closed {
			c.beginTransit()
		}
	})
	return nil
}

// interceptPacket gets a segment or a datagram to another host that belongs to no connection.
func (h *Host) interceptPacket(transport tcpip.TransportProtocolNumber, id stack.TransportEndpointID, pkt *stack.PacketBuffer) {
	in := h.intercepts.sockets[interceptKey{transport, pkt.NetworkProtocolNumber}]
	if in == nil {
		h.bridgeOf(pkt.NICID).Drop(dropNotIntercepted)
		return
	}
	if transport == tcp.ProtocolNumber {
		if flags := header.TCP(pkt.TransportHeader().Slice()).Flags(); flags&(header.TCPFlagSyn|header.TCPFlagAck|header.TCPFlagRst) != header.TCPFlagSyn {
			h.refuse(transport, id, pkt) // of a connection that has ended
			return
		}
	}
	r := in.requests[id]
	if r != nil && r.shaking {
		r.end(syscall.ECONNRESET) // its connection has ended in the handshake, and the peer tries again
		r = nil
	}
	if r == nil {
		if in.open.Load() >= int64(in.cfg.Backlog) {
			h.bridgeOf(pkt.NICID).Drop(dropInterceptFull)
			return
		}
		if own, _ := in.peers().count(peerOf(gv.IP(id.RemoteAddress))); transport == udp.ProtocolNumber && own >= h.limits.ConnsPerPeer {
			h.bridgeOf(pkt.NICID).Drop(dropConnections)
			return
		}
		r = in.newRequest(id, pkt.NICID)
	}
	r.hold(pkt)
}

// interceptReset gets the addresses of a handshake in which the peer has sent a reset. collect ends the
// request when TCP has processed the segment.
func (h *Host) interceptReset(id stack.TransportEndpointID) {
	in := h.intercepts.sockets[interceptKey{tcp.ProtocolNumber, gv.Protocol(gv.IP(id.RemoteAddress))}]
	if in == nil {
		return
	}
	if r := in.requests[id]; r != nil && r.shaking {
		in.resetRequests = append(in.resetRequests, r)
		h.readySockets.add(in.s)
	}
}

// refuse answers a packet to another host as that host would if nothing listened there: a segment by
// a reset, a datagram by an ICMP error.
func (h *Host) refuse(transport tcpip.TransportProtocolNumber, id stack.TransportEndpointID, pkt *stack.PacketBuffer) {
	defer h.intercepts.transit.Borrow(pkt.NICID, id.LocalAddress)()
	h.reject(transport, id, pkt)
}

// reject answers a packet for which there is no socket.
func (h *Host) reject(transport tcpip.TransportProtocolNumber, id stack.TransportEndpointID, pkt *stack.PacketBuffer) {
	switch p := h.st.NetworkProtocolInstance(pkt.NetworkProtocolNumber).(type) {
	case stack.RejectIPv4WithHandler:
		if transport == udp.ProtocolNumber {
			p.SendRejectionError(pkt, stack.RejectIPv4WithICMPPortUnreachable, true)
			return
		}
	case stack.RejectIPv6WithHandler:
		if transport == udp.ProtocolNumber {
			p.SendRejectionError(pkt, stack.RejectIPv6WithICMPPortUnreachable, true)
			return
		}
	}
	h.st.TransportProtocolInstance(transport).HandleUnknownDestinationPacket(id, pkt)
}

// peers returns where the requests are counted: those of TCP as connections, those of UDP apart.
func (in *interceptor) peers() *peerCounts {
	if in.s.network.Stream() {
		return in.s.h.peers.counts
	}
	return &in.s.h.intercepts.conversations.requests
}

// supports reports whether an op can be executed on a socket that intercepts.
func (in *interceptor) supports(k api.Kind) bool {
	return k == api.KindAccept || k == api.KindClose || k == api.KindName || k == api.KindOption || k == api.KindQuery
}

// accept executes api.KindAccept. It returns false if no request waits.
func (in *interceptor) accept(op *api.Op) bool {
	if len(in.waiting) == 0 {
		return false
	}
	r := in.waiting[0]
	in.waiting = in.waiting[1:]
	if op.Err = r.open(); op.Err == nil {
		op.NewSock, op.Local, op.Peer = r.s, r.local, r.peer
	}
	return true
}

// collect takes the connections whose handshake has ended, and ends the requests whose handshake has
// failed by a reset.
func (in *interceptor) collect() {
	if !in.s.network.Stream() {
		return
	}
	for {
		ep, wq, err := in.s.ep.Accept(nil)
		if err != nil {
			break
		}
		if r := in.requests[in.s.h.idOf(ep.(*tcp.Endpoint))]; r != nil && r.shaking {
			r.establish(ep, wq)
		} else {
			in.s.h.flows.reset(ep) // its request has ended, or this host has connected to the loopback address
		}
	}
	for _, r := range in.resetRequests {
		if in.requests[r.id] == r {
			r.endIfFailed()
		}
	}
	clear(in.resetRequests)
	in.resetRequests = in.resetRequests[:0]
}

// close refuses all requests, the oldest first.
func (in *interceptor) close() {
	for _, k := range in.keys {
		delete(in.s.h.intercepts.sockets, k)
	}
	for _, r := range slices.SortedFunc(maps.Values(in.requests), func(a, b *request) int { return cmp.Compare(a.number, b.number) }) {
		r.refuse(syscall.ECONNABORTED)
	}
	in.waiting = nil
}
