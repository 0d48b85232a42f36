package stack

import (
	"cmp"
	"net/netip"
	"slices"
	"time"

	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/stack/internal/settle"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/waiter"
)

// memory bounds the bytes that TCP connections hold: Limits.Memory and
// Limits.MemoryPerPeer. gVisor bounds those of each connection only.
//
// A packet costs one addition: the memory of the connections is counted only when so many
// bytes have passed that a bound could be reached, and every second while a peer holds more
// than half of its bound. The windows of the connections of such a peer shrink step by step,
// until their buffers are small. At the bound the buffers become small at once: writes to the
// peer wait, and received bytes beyond the buffer are dropped, as by Linux, so the peer
// retransmits them. A window that was advertised is never taken back. If the host refused new connections instead, one
// client could lock out all others behind the same address. The struct is used under the lock of the turn only.
type memory struct {
	meter           *settle.Meter // nil: the memory is estimated
	bytesSinceCheck int           // bytes received and written since checkMemory last counted
	next            int           // how many bytes may pass until the next count
	shared          *peerLevels
	levels          map[netip.Addr]level          // of the peers above half of their bound
	small           map[*tcp.Endpoint]bufferSizes // the connections of these peers
	smallFlows      int                           // how many flows they have
	timer           *timer                        // of the next count, while there are such connections
	counts          int                           // how many counts that timer has made
	admits          bool                          // during this count, connections with a full buffer may receive one segment more
	shrunk          uint64                        // how many connections have got small buffers since the host was made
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
	// recountInterval is the time between counts while connections have small buffers.
	recountInterval = time.Second
	// admitEvery is after how many such counts a connection with a full buffer may receive
	// one segment more. A sender gives up if nothing is acknowledged for long (RFC 9293,
	// section 3.8.3).
	admitEvery = 60
)

// A countedConn is a connection in a count.
type countedConn struct {
	ep   *tcp.Endpoint
	id   stack.TransportEndpointID
	peer netip.Addr
}

// countMemory returns how many bytes each peer holds, and all connections of gVisor. That
// includes those that wait to be accepted and those that were closed.
func (h *Host) countMemory() (all []countedConn, held map[netip.Addr]int) {
	held = map[netip.Addr]int{}
	for _, f := range h.flowsWithMemory() {
		if n := f.Memory(); n > 0 {
			held[f.countedPeer()] += n
		}
	}
	if h.flows.on {
		return nil, held // gVisor has only handshakes
	}
	for _, e := range h.st.RegisteredEndpoints() {
		t, ok := e.(*tcp.Endpoint)
		if !ok || t.EndpointState() == tcp.StateListen {
			continue
		}
		c := countedConn{ep: t, id: h.idOf(t)}
		c.peer = peerOf(addr(c.id.RemoteAddress))
		all = append(all, c)
		if n := h.receivedBy(t) + h.sentBy(t); n > 0 {
			held[c.peer] += n
		}
	}
	return all, held
}

// flowsWithMemory returns the flows that may hold bytes. One that has ended has left the table, but keeps its unread bytes.
func (h *Host) flowsWithMemory() []*flow {
	all := h.flows.table.all()
	addEnded := func(f *flow) {
		if f != nil && f.path.Route == nil {
			all = append(all, f)
		}
	}
	for _, f := range h.flows.unaccepted {
		addEnded(f)
	}
	for s := range h.sockets.all() {
		addEnded(s.flow)
	}
	return all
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

// checkMemory calls limitMemory if a bound could have been reached. It reports whether it did.
func (h *Host) checkMemory() bool {
	if h.memory.bytesSinceCheck < h.memory.next {
		return false
	}
	h.limitMemory()
	return true
}

// limitMemory counts the memory of all connections, and adapts their buffers.
func (h *Host) limitMemory() {
	m := &h.memory
	all, held := h.countMemory()
	levels, next, tell := m.shared.update(h.coreIndex(), held, h.limits)
	m.levels = levels
	h.resize(all)
	m.bytesSinceCheck, m.next = 0, max(next, 1024*max(len(all)+h.flows.table.n, h.sockets.n))
	if tell {
		h.onOtherCores(func(c *Host) {
			if !c.closed {
				c.limitMemory()
			}
		})
	}
	if len(levels) > 0 && m.timer == nil {
		m.timer = h.clock.afterFunc(recountInterval, func() {
			m.timer = nil
			m.counts++
			m.admits = m.counts%admitEvery == 0
			h.limitMemory()
			m.admits = false
		})
	}
}

// resize shrinks the buffers of the connections whose peers hold too much, and restores
// those of the others. The order is the same in every run, because it affects the packets
// that are sent.
func (h *Host) resize(all []countedConn) {
	m := &h.memory
	if len(m.levels) == 0 && len(m.small) == 0 && m.smallFlows == 0 {
		return
	}
	for _, f := range h.flows.table.inOrder() {
		f.setPressure(m.levels[f.countedPeer()])
	}
	slices.SortFunc(all, func(a, b countedConn) int {
		return cmp.Or(addr(a.id.RemoteAddress).Compare(addr(b.id.RemoteAddress)), cmp.Compare(a.id.RemotePort, b.id.RemotePort),
			cmp.Compare(a.id.LocalPort, b.id.LocalPort))
	})
	before := m.small
	m.small = map[*tcp.Endpoint]bufferSizes{}
	for _, c := range all {
		was, small := before[c.ep]
		if small {
			m.small[c.ep] = was
		}
		if l := m.levels[c.peer]; l > 0 {
			h.shrink(c.ep, l)
		} else if small {
			h.enlarge(c.ep)
		}
	}
}

// setPressure makes the buffers of a flow as small as the level of its peer demands.
func (f *flow) setPressure(l level) {
	switch m := &f.fs.h.memory; {
	case l == f.Pressure:
		return
	case f.Pressure == 0:
		m.smallFlows++
		m.shrunk++
	case l == 0:
		m.smallFlows--
	}
	f.Pressure = l
	f.UpdateWindow()
	f.markChanged()
}

// shrink makes the buffers of a connection smaller. Their content stays.
func (h *Host) shrink(e *tcp.Endpoint, l level) {
	m, o := &h.memory, e.SocketOptions()
	was, small := m.small[e]
	receive, send := o.GetReceiveBufferSize(), o.GetSendBufferSize()
	if !small {
		was = bufferSizes{receive: receive, send: send, auto: m.meter != nil && !e.RcvAutoParams.Disabled}
		m.shrunk++
	}
	// The receive buffer keeps room beyond its content. Otherwise gVisor would drop a
	// retransmitted segment for which the content may be waiting.
	used := int64(h.receivedBy(e))
	was.current = used + smallBuffer
	if l == aboveHalf {
		// The window that the peer has is half of the free space, and the peer may fill it.
		was.current = max(was.current, used+(receive-used)*5/8)
	}
	was.current = min(was.current, receive)
	if used > receive && m.admits {
		was.current = used
	}
	if was.current != receive {
		o.SetReceiveBufferSize(was.current, true)
	}
	if l == aboveLimit && send > smallBuffer {
		o.SetSendBufferSize(smallBuffer, true)
	}
	m.small[e] = was
}

// enlarge restores the buffer sizes from before shrink, except those that the program has set since.
func (h *Host) enlarge(e *tcp.Endpoint) {
	o, was := e.SocketOptions(), h.memory.small[e]
	delete(h.memory.small, e)
	if o.GetReceiveBufferSize() == was.current {
		o.SetReceiveBufferSize(was.receive, true)
		if was.auto {
			e.RcvAutoParams.Disabled = false
		}
	}
	if o.GetSendBufferSize() == smallBuffer {
		o.SetSendBufferSize(was.send, true)
	}
}

// limitNewConn shrinks the buffers of a new connection if its peer holds too much.
func (h *Host) limitNewConn(s *socket, peer netip.Addr) {
	if len(h.memory.levels) == 0 {
		return
	}
	t, ok := s.ep.(*tcp.Endpoint)
	if l := h.memory.levels[peerOf(peer)]; ok && l > 0 {
		h.shrink(t, l)
	}
}

// limitArriving is called with each received packet before gVisor gets it. It counts the
// packet, and shrinks the buffers of its connection if the peer holds too much. This also finds
// new connections that wait to be accepted, before the next count.
func (h *Host) limitArriving(p *offload.Headers) {
	m := &h.memory
	m.bytesSinceCheck += max(p.Total-p.Payload, 0)
	if len(m.levels) == 0 || h.flows.on || p.Proto != uint8(header.TCPProtocolNumber) || p.Fragment {
		return
	}
	l := m.levels[peerOf(p.Src)]
	if l == 0 {
		return
	}
	id := stack.TransportEndpointID{LocalPort: p.DstPort, LocalAddress: gvisorAddr(p.Dst), RemotePort: p.SrcPort, RemoteAddress: gvisorAddr(p.Src)}
	for _, i := range h.interfaces {
		t, ok := h.st.FindTransportEndpoint(protocolOf(p.Src), tcp.ProtocolNumber, id, i.id).(*tcp.Endpoint)
		if !ok {
			continue
		}
		if _, small := m.small[t]; !small && t.EndpointState() != tcp.StateListen {
			h.shrink(t, l)
		}
		return
	}
}
