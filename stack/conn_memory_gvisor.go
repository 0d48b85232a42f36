package stack

import (
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/roster"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/waiter"
)

// endpointConns has the connections on gVisor's TCP. gVisor bounds the memory of each connection only, reports no change
// of it, and lists its connections only all at once. So the host lists them itself, when they get a packet or a socket.
//
// A packet or a write makes a connection active. A count visits the active ones, and drops those that hold nothing. It
// begins when so many bytes have passed that a bound could be reached, and every second while connections have small buffers.
type endpointConns struct {
	byID   map[stack.TransportEndpointID]*endpointConn
	all    roster.List[endpointConn]
	active roster.List[endpointConn] // those that may hold memory, or have no open socket
	small  int                       // how many have small buffers

	passed    int  // bytes received and written since the last count began
	kept      int  // how many connections were active after it
	fragments bool // fragments have arrived since, which may be for any connection
	counting  bool
	reviews   int
	admits    bool // in the next count, connections with a full buffer may receive one segment more
}

// An endpointConn is a connection on gVisor's TCP.
type endpointConn struct {
	ep     *tcp.Endpoint
	id     stack.TransportEndpointID
	s      *socket // nil before it is accepted, and if the program has made it through package gvisorlink
	share  share
	level  level
	sizes  bufferSizes // if level is above 0
	sender senderState // see stallWatchdog

	inAll, inActive roster.Place[endpointConn]
}

// bufferSizes are what a connection had before it got small buffers.
type bufferSizes struct {
	receive, send int64
	auto          bool  // gVisor adapts the size of the receive buffer
	current       int64 // the size that the receive buffer has now
}

const (
	// smallBuffer is for a connection whose peer is above its bound. It is the size of the send
	// buffer, and the room that the receive buffer keeps beyond its content, if they were that
	// large. Half of that room is the window, which must hold a jumbo frame.
	smallBuffer = 32 << 10
	// admitEvery is after how many reviews a connection with a full buffer may receive
	// one segment more. A sender gives up if nothing is acknowledged for long (RFC 9293,
	// section 3.8.3).
	admitEvery = 60
)

func hasEnded(e *tcp.Endpoint) bool {
	state := e.EndpointState()
	return state == tcp.StateClose || state == tcp.StateError
}

// listEndpoint returns the entry of a connection that has not ended.
func (h *Host) listEndpoint(e *tcp.Endpoint, id stack.TransportEndpointID) *endpointConn {
	es := &h.memory.endpoints
	if c := es.byID[id]; c != nil && c.ep == e {
		return c
	} else if c != nil {
		h.forgetEndpoint(c) // an earlier connection with these addresses
	}
	if es.byID == nil {
		es.byID = map[stack.TransportEndpointID]*endpointConn{}
	}
	c := &endpointConn{ep: e, id: id, share: h.memory.open(peerOf(gv.IP(id.RemoteAddress)))}
	es.byID[id] = c
	es.all.Add(&c.inAll, c)
	return c
}

func (h *Host) forgetEndpoint(c *endpointConn) {
	m, es := &h.memory, &h.memory.endpoints
	delete(es.byID, c.id)
	es.all.Remove(&c.inAll)
	es.active.Remove(&c.inActive)
	m.set(&c.share, 0)
	m.close(&c.share)
	if c.level > 0 {
		es.small--
	}
}

// activate is called before the buffers of a connection may grow.
func (h *Host) activate(c *endpointConn) {
	h.memory.endpoints.active.Add(&c.inActive, c)
	if h.memory.follow(c.share.account, c.level) > c.level {
		h.resize(c)
	}
}

// activateID activates the connection with these addresses, if there is one.
func (h *Host) activateID(id stack.TransportEndpointID) {
	if c := h.memory.endpoints.byID[id]; c != nil && !hasEnded(c.ep) {
		h.activate(c)
		return
	}
	for _, i := range h.links {
		if e, ok := h.st.FindTransportEndpoint(gv.Protocol(gv.IP(id.RemoteAddress)), tcp.ProtocolNumber, id, i.id).(*tcp.Endpoint); ok {
			if e.EndpointState() != tcp.StateListen {
				h.activate(h.listEndpoint(e, id))
			}
			return
		}
	}
}

// activateEndpoint is called when a stream of gVisor is dialed, accepted or closed, and before each write.
func (s *socket) activateEndpoint() {
	h := s.h
	if s.conn == nil || !s.conn.inAll.IsListed() {
		e, ok := s.ep.(*tcp.Endpoint)
		if !ok || h.flows.on || !s.connected && !s.dialed || hasEnded(e) {
			return
		}
		s.conn = h.listEndpoint(e, h.idOf(e))
		s.conn.s = s
	}
	h.activate(s.conn)
	if id := s.conn.id; id.LocalAddress == id.RemoteAddress || gv.IP(id.RemoteAddress).IsLoopback() { // no device sees these packets
		h.activateID(stack.TransportEndpointID{LocalPort: id.RemotePort, LocalAddress: id.RemoteAddress, RemotePort: id.LocalPort, RemoteAddress: id.LocalAddress})
	}
}

// limitArriving is called with each received packet before gVisor gets it.
func (h *Host) limitArriving(p *offload.Headers) {
	if h.flows.on || p.Proto != uint8(header.TCPProtocolNumber) {
		return
	}
	es := &h.memory.endpoints
	es.passed += max(p.Total-p.Payload, 0)
	if p.Fragment {
		es.fragments = true
		return
	}
	h.activateID(stack.TransportEndpointID{LocalPort: p.DstPort, LocalAddress: gv.Address(p.Dst), RemotePort: p.SrcPort, RemoteAddress: gv.Address(p.Src)})
}

// checkMemory begins a count if a bound could have been reached, or if the number of active connections has doubled. It
// reports whether it did.
func (h *Host) checkMemory() bool {
	es := &h.memory.endpoints
	if es.all.Len() == 0 || es.counting ||
		es.passed < max(h.memory.room/len(h.allCores()), 1024*es.active.Len()) && es.active.Len() <= 2*es.kept+64 {
		return false
	}
	h.countEndpoints()
	return true
}

// reviewEndpoints is called every reviewInterval while connections have small buffers.
func (h *Host) reviewEndpoints() {
	es := &h.memory.endpoints
	if es.reviews++; es.reviews%admitEvery == 0 {
		es.admits = true
	}
	if !es.counting {
		h.countEndpoints()
	}
}

// countEndpoints measures the memory of the active connections, and then adapts their buffers.
func (h *Host) countEndpoints() {
	es := &h.memory.endpoints
	from := &es.active
	if es.fragments {
		from = &es.all
	}
	es.counting, es.passed, es.fragments = true, 0, false
	from.Walk().InTurns(h.clock, h.measure, func() {
		es.active.Walk().InTurns(h.clock, h.resize, func() { es.counting, es.admits, es.kept = false, false, es.active.Len() })
	})
}

// measure brings the share of a connection up to date.
func (h *Host) measure(c *endpointConn) {
	if hasEnded(c.ep) {
		h.forgetEndpoint(c)
		return
	}
	m := &h.memory
	m.set(&c.share, h.receivedBy(c.ep)+h.sentBy(c.ep))
	if c.share.held == 0 && c.level == 0 && c.s != nil && !c.s.closed && m.meter != nil { // an estimate of 0 proves nothing
		m.endpoints.active.Remove(&c.inActive)
	} else {
		m.endpoints.active.Add(&c.inActive, c)
	}
}

// resize gives a connection the level of its peer. Above half of the bound its window shrinks with each call.
func (h *Host) resize(c *endpointConn) {
	m := &h.memory
	if state := c.ep.EndpointState(); state == tcp.StateSynSent || state == tcp.StateSynRecv {
		return // the size of the buffer would determine the window scale
	}
	if c.level > 0 {
		m.report(c.share.account) // other cores may have freed memory
	}
	switch l := m.follow(c.share.account, c.level); {
	case l > 0:
		h.shrink(c, l)
	case c.level > 0:
		h.enlarge(c)
	}
}

// shrink makes the buffers of a connection smaller. Their content stays.
func (h *Host) shrink(c *endpointConn, l level) {
	m, o := &h.memory, c.ep.SocketOptions()
	receive, send := o.GetReceiveBufferSize(), o.GetSendBufferSize()
	if c.level == 0 {
		c.sizes = bufferSizes{receive: receive, send: send, auto: m.meter != nil && !c.ep.RcvAutoParams.Disabled}
		m.shrunk++
		m.endpoints.small++
		h.scheduleReview()
	}
	// The receive buffer keeps room beyond its content. Otherwise gVisor would drop a
	// retransmitted segment for which the content may be waiting.
	used := int64(h.receivedBy(c.ep))
	size := used + smallBuffer
	if l == aboveHalf {
		// The window that the peer has is half of the free space, and the peer may fill it.
		size = max(size, used+(receive-used)*5/8)
	}
	size = min(size, receive)
	if used > receive && m.endpoints.admits {
		size = used
	}
	if c.level, c.sizes.current = l, size; size != receive {
		o.SetReceiveBufferSize(size, true)
	}
	if l >= aboveLimit && send > smallBuffer {
		o.SetSendBufferSize(smallBuffer, true)
	}
}

// enlarge restores the buffer sizes from before shrink, except those that the program has set since.
func (h *Host) enlarge(c *endpointConn) {
	o, was := c.ep.SocketOptions(), c.sizes
	c.level = 0
	h.memory.endpoints.small--
	if o.GetReceiveBufferSize() == was.current {
		o.SetReceiveBufferSize(was.receive, true)
		if was.auto {
			c.ep.RcvAutoParams.Disabled = false
		}
	}
	if o.GetSendBufferSize() == smallBuffer {
		o.SetSendBufferSize(was.send, true)
	}
}

// idOf returns the addresses of a connection.
func (h *Host) idOf(e *tcp.Endpoint) stack.TransportEndpointID {
	if h.memory.meter != nil {
		return e.TransportEndpointInfo.ID // Info allocates a copy
	}
	return e.Info().(*stack.TransportEndpointInfo).ID
}

// receivedBy returns how many received bytes of a connection were not read.
func (h *Host) receivedBy(e *tcp.Endpoint) int {
	if h.memory.meter != nil {
		return h.memory.meter.Received(e)
	}
	n, err := e.GetSockOptInt(tcpip.ReceiveQueueSizeOption)
	if err != nil {
		return 0
	}
	return n
}

// sentBy returns how many written bytes of a connection are not acknowledged.
func (h *Host) sentBy(e *tcp.Endpoint) int {
	if h.memory.meter != nil {
		return h.memory.meter.Sent(e)
	}
	if e.EndpointState() == tcp.StateEstablished && e.Readiness(waiter.WritableEvents) == 0 {
		return int(e.SocketOptions().GetSendBufferSize()) // it is full
	}
	return 0
}
