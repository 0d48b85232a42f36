package stack

import (
	"cmp"
	"syscall"

	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/congestion"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/roster"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/ports"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// takeover makes a flow of each connection whose handshake gVisor completes. That happens at once, so gVisor never has a
// byte of the stream. Its endpoint ends silently. If a listener has made it, the ended endpoint keeps its place in the
// accept queue: the backlog stays gVisor's business, and Accept returns the key to the flow.
type takeover struct {
	on         bool // false: new connections stay with gVisor
	congestion string
	maxBuffer  int
	lastNumber uint64

	dialing    map[tcpip.Endpoint]*socket
	unaccepted map[tcpip.Endpoint]*flow
	toAccept   roster.List[flow]     // the same flows
	probed     *tcp.TCPEndpointState // the last one that gVisor's probe has got
}

// beginFlows is called before the stack has interfaces.
func (h *Host) beginFlows(cfg Config) {
	fs := &h.flows
	fs.takeover = takeover{
		on: true, congestion: cmp.Or(cfg.Congestion, congestion.Default), maxBuffer: cfg.Limits.largestBuffer(),
		dialing: map[tcpip.Endpoint]*socket{}, unaccepted: map[tcpip.Endpoint]*flow{},
	}
	h.ipWrapper.SetFlows(fs)
}

// handshake gives gVisor a segment that belongs to no flow. The last one of a handshake may have payload and a FIN. gVisor
// does not get these, and the new flow does.
func (fs *flows) handshake(p bridge.Diverted) {
	if !fs.on || p.Header().Flags()&(header.TCPFlagAck|header.TCPFlagRst) != header.TCPFlagAck {
		p.Deliver()
		return
	}
	bare := p.Bare()
	defer bare.DecRef()
	bare.Deliver()
	fs.h.settle.Settle()
	ep := p.Endpoint()
	if ep == nil || ep.EndpointState() != tcp.StateEstablished {
		return
	}
	if fs.dialing[ep] != nil {
		fs.h.sendFrames() // the peer ends its handshake meanwhile
	}
	f := fs.takeOver(ep, bare)
	if f != nil && bare.PacketBuffer != p.PacketBuffer && !p.Header().Flags().Contains(header.TCPFlagSyn) {
		f.handshakeIn-- // the flow counts it again
		fs.h.st.Stats().TCP.ValidSegmentsReceived.Decrement()
		f.receiveDiverted(p)
	}
}

// takeOver ends an endpoint that the segment last has just established, and returns its flow. It returns nil if the
// route of the handshake is gone: the peer then gets a reset for its next segment.
func (fs *flows) takeOver(ep *tcp.Endpoint, last bridge.Diverted) *flow {
	h, counts := fs.h, ep.Stats().(*tcp.Stats)
	local, _ := ep.GetLocalAddress()
	s := fs.dialing[ep]
	delete(fs.dialing, ep)
	fs.lastNumber++
	f := h.newFlows.New()
	*f = flow{
		fs: fs, number: fs.lastNumber, key: bridge.KeyOf(last.ID), nic: local.NIC, reuses: s == nil || ep.SocketOptions().GetReuseAddress(),
		epoch: fs.epoch, resolvedAt: h.clock.Present() - int64(resolveInterval), timerAt: timers.Never,
		handshakeIn: uint32(counts.SegmentsReceived.Value()), handshakeOut: uint32(counts.SegmentsSent.Value()),
	}
	f.timer.Init(h.clock, f.expire)
	f.path = bridge.Path{Route: f.findRoute(), SrcPort: last.ID.LocalPort, DstPort: last.ID.RemotePort}

	state := fs.end(ep, last)
	if f.path.Route == nil {
		return nil
	}

	f.Init(handshakeOf(state, fs.congestion), tcpconn.Options{}, &fs.shared, f.now())
	f.copyOptions(ep)
	f.share = h.memory.open(f.countedPeer())
	h.st.ReserveTuple(f.reservation()) // cannot fail: the endpoint has just had it
	fs.table.add(f)
	fs.count.Add(1)
	if s == nil {
		fs.unaccepted[ep] = f
		fs.toAccept.Add(&f.inToAccept, f)
	} else {
		s.adopt(f, s)
		h.readySockets.add(s)
	}
	return f
}

// end ends an established endpoint silently, and returns its last state. gVisor shows that only to its probe, after a
// segment. So the endpoint gets the segment last again, which is changed into a reset.
func (fs *flows) end(ep *tcp.Endpoint, last bridge.Diverted) *tcp.TCPEndpointState {
	h, segment := fs.h, last.Header()
	if segment.Flags().Contains(header.TCPFlagSyn) {
		segment.SetSequenceNumber(segment.SequenceNumber() + 1)
	}
	segment.SetFlags(uint8(header.TCPFlagRst))
	last.RXChecksumValidated = true
	h.ipWrapper.Mute(true)
	bridge.QueueSegment(h.st, ep, last.ID, last.PacketBuffer)
	h.st.Stats().TCP.ValidSegmentsReceived.Decrement()
	h.st.Stats().TCP.ResetsReceived.Decrement()
	if h.settle.Settle(); ep.EndpointState() == tcp.StateEstablished {
		ep.Abort() // the segment has overtaken others, so gVisor has refused its number (RFC 5961, section 3.2)
	}
	h.ipWrapper.Mute(false)
	state := fs.probed
	fs.probed = nil
	return state
}

// handshakeOf returns what the handshake of a connection has agreed on.
func handshakeOf(s *tcp.TCPEndpointState, control string) tcpconn.Handshake {
	snd, rcv := &s.Sender, &s.Receiver
	h := tcpconn.Handshake{
		SendNext: uint32(snd.SndNxt), SendWindow: int(snd.SndWnd), SendScale: snd.SndWndScale,
		ReceiveNext: uint32(rcv.RcvNxt), ReceiveWindow: int(rcv.RcvNxt.Size(rcv.RcvAcc)), ReceiveScale: rcv.RcvWndScale,
		MSS: snd.MaxPayloadSize, SACK: s.SACKPermitted, Timestamps: s.SendTSOk,
		ClockZero: s.TSOffset.TSVal(tcpip.MonotonicTime{}), PeerTimestamp: s.RecentTS,
		RTT: snd.RTTState.SRTT, Congestion: control,
	}
	// gVisor has subtracted the longest options that the connection can have.
	longest := tcpconn.Segment{HasTimestamps: h.Timestamps}
	if h.SACK {
		longest.Blocks = (tcpconn.MaxHeaderLen - longest.HeaderLen() - 4) / 8
	}
	h.MSS += longest.HeaderLen() - tcpconn.MinHeaderLen
	return h
}

// reservation returns the flow's entry in gVisor's table of ports.
func (f *flow) reservation() ports.Reservation {
	local, peer := f.addresses()
	return ports.Reservation{
		Networks: []tcpip.NetworkProtocolNumber{f.path.Route.NetProto()}, Transport: tcp.ProtocolNumber,
		Addr: local.Addr, Port: local.Port, Dest: peer, Flags: ports.Flags{TupleOnly: f.reuses},
	}
}

// adopt makes a socket that of a flow, in place of its endpoint. parent has the options: it is the listener, or the
// socket itself.
func (s *socket) adopt(f *flow, parent *socket) {
	s.wq.EventUnregister(&s.entry)
	s.ep, s.endpointOnly, s.flow, s.connected, f.s = nil, nil, f, true, s
	if s != parent {
		f.copyOptions(parent.ep) // as Linux does
	}
	if !parent.fixedReadBuffer {
		f.MaxReadBuffer = f.fs.maxBuffer
	}
	if !parent.fixedWriteBuffer {
		f.MaxWriteBuffer = f.fs.maxBuffer
	}
	if name := cmp.Or(parent.congestion, f.fs.congestion); name != f.fs.congestion {
		f.SetCongestion(name, f.now())
	}
}

// claim returns the flow of an endpoint that a listener has returned, or nil if the connection is gVisor's.
func (fs *flows) claim(ep tcpip.Endpoint) *flow {
	f := fs.unaccepted[ep]
	if f != nil {
		delete(fs.unaccepted, ep)
		fs.toAccept.Remove(&f.inToAccept)
	}
	return f
}

// reset resets a connection that a listener has returned.
func (fs *flows) reset(ep tcpip.Endpoint) {
	if f := fs.claim(ep); f != nil {
		f.abort(syscall.ECONNABORTED)
	}
	ep.Abort()
	ep.Close()
}

// resetUnaccepted resets the connections in the accept queue. It is called before a listener ends, because gVisor would
// only abort their endpoints.
func (s *socket) resetUnaccepted() {
	for len(s.h.flows.unaccepted) > 0 && s.listening() {
		ep, _, err := s.ep.Accept(nil)
		if err != nil {
			return
		}
		s.h.flows.reset(ep)
	}
}

// hasFlowTo reports whether a connect of a bound socket would have the addresses of a flow. gVisor finds only those of
// its own connections.
func (s *socket) hasFlowTo(to tcpip.FullAddress) bool {
	local, err := s.ep.GetLocalAddress()
	if err != nil || local.Port == 0 || s.h.flows.table.n == 0 {
		return false
	}
	peer := gv.IP(to.Addr).Unmap()
	r, err := s.h.st.FindRoute(cmp.Or(local.NIC, to.NIC), local.Addr, gv.Address(peer), gv.Protocol(peer), false)
	if err != nil {
		return false
	}
	defer r.Release()
	return s.h.flows.find(stack.TransportEndpointID{
		LocalAddress: r.LocalAddress(), LocalPort: local.Port, RemoteAddress: r.RemoteAddress(), RemotePort: to.Port,
	}) != nil
}
