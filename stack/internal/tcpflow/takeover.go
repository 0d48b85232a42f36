package tcpflow

import (
	"cmp"
	"syscall"

	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/congestion"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
	"github.com/ringtail-net/ringtail/stack/internal/roster"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/ports"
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

	dialing    map[tcpip.Endpoint]Owner
	unaccepted map[tcpip.Endpoint]*Flow
	toAccept   roster.List[Flow]     // the same flows
	probed     *tcp.TCPEndpointState // the last one that gVisor's probe has got
}

// Start makes the Set take over all connections that gVisor establishes from now on. They get the congestion control with the
// given name, and their buffers may grow to maxBuffer bytes. The stack must not have interfaces yet.
func (fs *Set) Start(control string, maxBuffer int) {
	fs.takeover = takeover{
		on: true, congestion: cmp.Or(control, congestion.Default), maxBuffer: maxBuffer,
		dialing: map[tcpip.Endpoint]Owner{}, unaccepted: map[tcpip.Endpoint]*Flow{},
	}
	fs.ip.SetFlows(fs)
}

// Stop leaves new connections to gVisor. The flows that exist continue.
func (fs *Set) Stop() {
	if fs.takeover.on { // otherwise goroutines of gVisor may be in Probe
		fs.takeover.on = false
	}
}

// Probe must get each state that gVisor's TCP probe gets.
func (fs *Set) Probe(state *tcp.TCPEndpointState) {
	if fs.takeover.on {
		fs.takeover.probed = state
	}
}

// Dial records the owner of an endpoint that has sent a SYN. It calls Owner.Established when the handshake has succeeded.
// A nil owner cancels that.
func (fs *Set) Dial(ep tcpip.Endpoint, o Owner) {
	if o == nil {
		delete(fs.takeover.dialing, ep)
	} else if fs.takeover.on {
		fs.takeover.dialing[ep] = o
	}
}

// handshake gives gVisor a segment that belongs to no flow. The last one of a handshake may have payload and a FIN. gVisor
// does not get these, and the new flow does.
func (fs *Set) handshake(p iplayer.Diverted) {
	if !fs.takeover.on || p.Header().Flags()&(header.TCPFlagAck|header.TCPFlagRst) != header.TCPFlagAck {
		p.Deliver()
		return
	}
	bare := p.Bare()
	defer bare.DecRef()
	bare.Deliver()
	fs.env.Settle()
	ep := p.Endpoint()
	if ep == nil || ep.EndpointState() != tcp.StateEstablished {
		return
	}
	if fs.takeover.dialing[ep] != nil {
		fs.env.SendFrames() // the peer ends its handshake meanwhile
	}
	f := fs.takeOver(ep, bare)
	if f != nil && bare.PacketBuffer != p.PacketBuffer && !p.Header().Flags().Contains(header.TCPFlagSyn) {
		f.handshakeIn-- // the flow counts it again
		fs.st.Stats().TCP.ValidSegmentsReceived.Decrement()
		f.receiveDiverted(p)
	}
}

// takeOver ends an endpoint that the segment last has just established, and returns its flow. It returns nil if the
// route of the handshake is gone: the peer then gets a reset for its next segment.
func (fs *Set) takeOver(ep *tcp.Endpoint, last iplayer.Diverted) *Flow {
	counts := ep.Stats().(*tcp.Stats)
	local, _ := ep.GetLocalAddress()
	owner := fs.takeover.dialing[ep]
	delete(fs.takeover.dialing, ep)
	fs.takeover.lastNumber++
	f := fs.newFlows.New()
	*f = Flow{
		fs: fs, number: fs.takeover.lastNumber, key: bridge.KeyOf(last.ID), nic: local.NIC, reuses: owner == nil || ep.SocketOptions().GetReuseAddress(),
		epoch: fs.epoch, resolvedAt: fs.clock.Present() - int64(resolveInterval), timerAt: timers.Never,
		handshakeIn: uint32(counts.SegmentsReceived.Value()), handshakeOut: uint32(counts.SegmentsSent.Value()),
	}
	f.timer.Init(fs.clock, f.expire)
	f.path = bridge.Path{Route: f.findRoute(), SrcPort: last.ID.LocalPort, DstPort: last.ID.RemotePort}

	state := fs.end(ep, last)
	if f.path.Route == nil {
		return nil
	}

	f.conn.Init(handshakeOf(state, fs.takeover.congestion), tcpconn.Options{}, &fs.shared, f.now())
	f.copyOptions(ep)
	f.share = fs.memory.Open(gv.IP(last.ID.RemoteAddress))
	fs.st.ReserveTuple(f.reservation()) // cannot fail: the endpoint has just had it
	fs.table.add(f)
	fs.count.Add(1)
	if owner == nil {
		fs.takeover.unaccepted[ep] = f
		fs.takeover.toAccept.Add(&f.inToAccept, f)
	} else {
		owner.Established(f)
	}
	return f
}

// end ends an established endpoint silently, and returns its last state. gVisor shows that only to its probe, after a
// segment. So the endpoint gets the segment last again, which is changed into a reset.
func (fs *Set) end(ep *tcp.Endpoint, last iplayer.Diverted) *tcp.TCPEndpointState {
	segment := last.Header()
	if segment.Flags().Contains(header.TCPFlagSyn) {
		segment.SetSequenceNumber(segment.SequenceNumber() + 1)
	}
	segment.SetFlags(uint8(header.TCPFlagRst))
	last.RXChecksumValidated = true
	fs.ip.Mute(true)
	iplayer.QueueSegment(fs.st, ep, last.ID, last.PacketBuffer)
	fs.st.Stats().TCP.ValidSegmentsReceived.Decrement()
	fs.st.Stats().TCP.ResetsReceived.Decrement()
	if fs.env.Settle(); ep.EndpointState() == tcp.StateEstablished {
		ep.Abort() // the segment has overtaken others, so gVisor has refused its number (RFC 5961, section 3.2)
	}
	fs.ip.Mute(false)
	state := fs.takeover.probed
	fs.takeover.probed = nil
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
func (f *Flow) reservation() ports.Reservation {
	local := f.LocalAddress()
	peer, _ := f.PeerAddress()
	return ports.Reservation{
		Networks: []tcpip.NetworkProtocolNumber{f.path.Route.NetProto()}, Transport: tcp.ProtocolNumber,
		Addr: local.Addr, Port: local.Port, Dest: peer, Flags: ports.Flags{TupleOnly: f.reuses},
	}
}

// Presets are the options that a flow takes from the socket that has dialed or accepted it.
type Presets struct {
	Listener                          tcpip.Endpoint // whose options an accepted flow inherits, as on Linux; nil for a dialed flow
	FixedReadBuffer, FixedWriteBuffer bool           // the program has set the size, so the buffer does not grow
	Congestion                        string         // empty: the default of the Set
}

// Adopt gives a flow its owner.
func (f *Flow) Adopt(o Owner, p Presets) {
	t := &f.fs.takeover
	if f.owner = o; p.Listener != nil {
		f.copyOptions(p.Listener)
	}
	if !p.FixedReadBuffer {
		f.conn.MaxReadBuffer = t.maxBuffer
	}
	if !p.FixedWriteBuffer {
		f.conn.MaxWriteBuffer = t.maxBuffer
	}
	if name := cmp.Or(p.Congestion, t.congestion); name != t.congestion {
		f.conn.SetCongestion(name, f.now())
	}
}

// Congestion returns the name of the default congestion control.
func (fs *Set) Congestion() string { return fs.takeover.congestion }

// Unaccepted returns the flows that wait in the accept queues of listeners.
func (fs *Set) Unaccepted() *roster.List[Flow] { return &fs.takeover.toAccept }

// Claim returns the flow of an endpoint that a listener has returned, or nil if the connection is gVisor's.
func (fs *Set) Claim(ep tcpip.Endpoint) *Flow {
	f := fs.takeover.unaccepted[ep]
	if f != nil {
		delete(fs.takeover.unaccepted, ep)
		fs.takeover.toAccept.Remove(&f.inToAccept)
	}
	return f
}

// Reject resets a connection that a listener has returned, on either TCP.
func (fs *Set) Reject(ep tcpip.Endpoint) {
	if f := fs.Claim(ep); f != nil {
		f.Reset(syscall.ECONNABORTED)
	}
	ep.Abort()
	ep.Close()
}
