package tcpflow

import (
	"cmp"
	"crypto/sha256"
	"io"
	"math/rand/v2"
	"syscall"
	"time"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/binding"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/congestion"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/ilist"
	"github.com/ringtail-net/ringtail/stack/internal/limit"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// Defaults are the options of a new flow.
type Defaults struct {
	Congestion              string // empty: congestion.Default
	ReadBuffer, WriteBuffer int    // in bytes
	MaxBuffer               int    // to which they may grow
}

// handshakes is the part of a Set from which new flows come.
type handshakes struct {
	Defaults
	on     bool // false: listeners get no segments
	blank  Flow // has the options of a new flow, and no connection
	random *rand.ChaCha8

	openings   map[bridge.FlowKey]*opening
	listeners  map[stack.TransportEndpoint]*Endpoint // by the endpoint that has their address in gVisor
	unaccepted ilist.List[Flow]                      // the flows of all accept queues
	lastNumber uint64
	Opens
}

// Opens counts the handshakes of a Set.
type Opens struct {
	Active, Passive uint64 // dials that were begun, and connections that peers have opened
	Failed          uint64 // dials and answers without a flow. As in gVisor and Linux, a client that gives up does not count.
	Overflows       uint64 // segments that were dropped because an accept queue was full
	Evicted         uint64 // half-open connections that a listener has given up early
	HalfOpen        int    // handshakes that peers have begun and that are under way now

	CookiesSent, CookiesAccepted uint64
}

// Start makes the Set receive segments, and lets it make endpoints. All its randomness comes from the stack's. The stack must
// not have interfaces yet.
func (fs *Set) Start(d Defaults) {
	var seed [32]byte
	io.ReadFull(fs.st.SecureRNG().Reader, seed[:])
	d.Congestion = cmp.Or(d.Congestion, congestion.Default)
	fs.handshakes = handshakes{
		Defaults: d, on: true, random: rand.NewChaCha8(seed),
		openings: map[bridge.FlowKey]*opening{}, listeners: map[stack.TransportEndpoint]*Endpoint{},
	}
	fs.numbers.start(fs.handshakes.random, sha256.Sum256(seed[:]))
	fs.initFlow(&fs.handshakes.blank, tcpconn.Handshake{MSS: header.TCPDefaultMSS})
	fs.ip.SetFlows(fs)
}

// Stop leaves the SYNs for listeners to gVisor. The flows and handshakes that exist continue.
func (fs *Set) Stop() {
	if fs.handshakes.on { // otherwise goroutines of gVisor may be running
		fs.handshakes.on = false
		fs.ip.PassSYNs()
	}
}

// An opening is a handshake that is under way.
type opening struct {
	tcpconn.HalfOpen
	ep    *Endpoint // that dials, answers or listens
	key   bridge.FlowKey
	nic   tcpip.NICID
	path  bridge.Path
	epoch uint64 // Set.epoch when the route was found
	timer timers.Timer
	hold  binding.Hold

	inListener              ilist.Node[opening]
	inUnanswered            limit.FairPlace[opening]
	segmentsIn, segmentsOut uint32 // without the SYN that has begun it
}

// Dial sends a SYN. The opener learns the result. The errors are those of connect(2).
func (ep *Endpoint) Dial(to tcpip.FullAddress, opener Opener) error {
	if ep.state != tcp.StateInitial && ep.state != tcp.StateBound {
		return ep.ConnectError()
	}
	err := ep.dial(to, opener)
	if err != nil {
		ep.fs.handshakes.Failed++
	}
	return err
}

func (ep *Endpoint) dial(to tcpip.FullAddress, opener Opener) error {
	fs, from, peer := ep.fs, ep.local, gv.IP(to.Addr)
	switch {
	case from.Addr.Len() == header.IPv4AddressSize && peer.Is6():
		return syscall.EINVAL
	case from.Addr.Len() == header.IPv6AddressSize && peer.Is4():
		return syscall.ENETUNREACH
	case from.NIC != 0 && to.NIC != 0 && from.NIC != to.NIC:
		return syscall.EHOSTUNREACH
	}
	o := &opening{ep: ep, nic: cmp.Or(from.NIC, to.NIC), epoch: fs.epoch}
	r, err := fs.env.Route(bridge.RouteKey{NIC: o.nic, Local: from.Addr, Remote: gv.Address(peer)})
	if err != nil {
		return err
	}
	id := stack.TransportEndpointID{LocalAddress: r.LocalAddress(), LocalPort: from.Port, RemoteAddress: r.RemoteAddress(), RemotePort: to.Port}
	reuses := bool(setOr(ep, api.ReuseAddr(false)))
	if from.Port == 0 {
		id.LocalPort, o.hold = fs.choosePort(id, r.OutgoingNIC(), reuses)
	} else if !fs.Has(id) {
		o.hold = fs.ports.Reserve(id, reuses)
	}
	if o.hold == binding.NotHeld {
		r.Release()
		return syscall.EADDRNOTAVAIL
	}
	o.setPath(id, r)
	o.Dial(o.key.Words(), o.offer(), &fs.numbers.secret, fs.clock.Present())
	fs.handshakes.Active++
	ep.begin(o, opener)
	return nil
}

// Answer accepts a SYN that has arrived on an interface without a listener, and sends the SYN-ACK. The endpoint gets the options
// of like. The opener learns the result.
func (ep *Endpoint) Answer(id stack.TransportEndpointID, nic tcpip.NICID, synHeader []byte, like *Endpoint, opener Opener) error {
	fs := ep.fs
	ep.options = append(ep.options[:0], like.options...)
	o := &opening{ep: ep, key: bridge.KeyOf(id), nic: nic, epoch: fs.epoch}
	r, err := fs.routeOf(&o.key, nic)
	if err != nil {
		return err
	}
	var syn tcpconn.Segment
	syn.ParseHeader(synHeader)
	o.setPath(id, r)
	o.Answer(o.key.Words(), &syn, o.offer(), &fs.numbers.secret, fs.clock.Present())
	fs.shared.SegmentsIn++
	ep.begin(o, opener)
	return nil
}

func (ep *Endpoint) begin(o *opening, opener Opener) {
	id := o.key.ID()
	ep.opening, ep.opener = o, opener
	ep.local = tcpip.FullAddress{NIC: o.nic, Addr: id.LocalAddress, Port: id.LocalPort}
	ep.peer = tcpip.FullAddress{NIC: o.nic, Addr: id.RemoteAddress, Port: id.RemotePort}
	o.begin()
}

// setPath gives the opening its addresses, and a route that it releases.
func (o *opening) setPath(id stack.TransportEndpointID, r *stack.Route) {
	o.key = bridge.KeyOf(id)
	o.path = bridge.Path{Route: r, SrcPort: id.LocalPort, DstPort: id.RemotePort, TTL: uint8(setOr(o.ep, api.TTL(0)))}
	o.path.DSCP = uint8(setOr(o.ep, api.DSCP(0)))
}

func (o *opening) offer() tcpconn.Offer {
	ep, d, r := o.ep, &o.ep.fs.handshakes.Defaults, o.path.Route
	mss := int(r.MTU()) - header.TCPMinimumSize
	return tcpconn.Offer{
		MSS: min(mss, int(setOr(ep, api.MaxSegment(mss)))), IPv6: r.NetProto() == header.IPv6ProtocolNumber,
		ReadBuffer: int(setOr(ep, api.ReadBuffer(d.ReadBuffer))), MaxReadBuffer: d.MaxBuffer,
		UserTimeout: time.Duration(setOr(ep, api.UserTimeout(0))), ECN: bool(setOr(ep, api.ECN(false))),
	}
}

// begin enters the opening into its Set, and sends its SYN.
func (o *opening) begin() {
	fs := o.ep.fs
	if next, ok := fs.numbers.reopened.take(&o.key); ok {
		o.StartAbove(next)
	}
	fs.handshakes.openings[o.key] = o
	if o.IsPassive() {
		fs.handshakes.HalfOpen++
	}
	o.timer.Init(fs.clock, o.expire)
	o.timer.Set(o.Deadline(), false)
	o.send()
}

func (o *opening) expire() {
	if !o.Tick(o.ep.fs.clock.Present()) {
		o.fail(syscall.ETIMEDOUT)
		return
	}
	if l := o.ep.listener; l != nil && l.thinOut(o) {
		return
	}
	o.timer.Set(o.Deadline(), false)
	o.send()
}

// send sends the segment that is due.
func (o *opening) send() {
	fs, p := o.ep.fs, &o.path
	if !o.Next(&fs.out, fs.clock.Present()) {
		return
	}
	if o.epoch != fs.epoch {
		o.epoch = fs.epoch
		fs.reroute(p, &o.key, o.nic)
	}
	o.segmentsOut++
	fs.shared.SegmentsOut++
	fs.sendAlone(p)
}

// sendAlone sends fs.out for a connection that has no flow. If the device is full, the segment goes through gVisor's
// IP layer, and the bridge queues it.
func (fs *Set) sendAlone(p *bridge.Path) {
	if p.Resolve(fs.env.Link(p.Route.OutgoingNIC())) && p.IsIdle() {
		fs.packetsOut++
	} else {
		p.Resolve(nil)
	}
	p.Send(&fs.out, header.TCPDefaultMSS)
}

func (o *opening) receive(s *tcpconn.Segment) {
	fs, l := o.ep.fs, o.ep.listener
	if l != nil && l.Supersedes(&o.HalfOpen, o.key.Words(), s, fs.clock.Present()) {
		o.fail(nil)
		o.ep.receiveListening(&o.key, o.nic, s)
		return
	}
	verdict := o.Receive(s, fs.clock.Present())
	if verdict == tcpconn.Opened && (l == nil || o.admit()) {
		o.end()
		o.establish(s)
		return
	}
	o.segmentsIn++
	fs.countReceived(s)
	switch verdict {
	case tcpconn.Opened: // there is no room, and the peer answers the next SYN-ACK again
	case tcpconn.Refused:
		o.fail(syscall.ECONNREFUSED)
	default:
		if !o.GotSYN() { // only a dial repeats its SYN early
			o.timer.Set(o.Deadline(), false)
		}
		o.send()
	}
}

// countReceived counts a segment that no flow gets.
func (fs *Set) countReceived(s *tcpconn.Segment) {
	if fs.shared.SegmentsIn++; s.Flags&tcpconn.RST != 0 {
		fs.shared.Resets++
	}
}

// end removes the opening from its Set and its endpoint.
func (o *opening) end() {
	o.timer.Stop()
	delete(o.ep.fs.handshakes.openings, o.key)
	if o.IsPassive() {
		o.ep.fs.handshakes.HalfOpen--
	}
	if l := o.ep.listener; l != nil {
		l.Forget()
		l.unanswered.Remove(&o.inUnanswered)
		l.openings.Remove(&o.inListener)
	}
	o.ep.opening = nil
}

// abort is fail with a reset, if the peer needs one.
func (o *opening) abort(err error) {
	o.Abort()
	o.send()
	o.fail(err)
}

// fail ends a handshake without a flow.
func (o *opening) fail(err error) {
	ep := o.ep
	o.end()
	ep.fs.ports.Release(&o.key, o.hold)
	if o.path.Route.Release(); ep.listener == nil {
		ep.fs.handshakes.Failed++
		ep.state, ep.connectErr, ep.err = tcp.StateError, err, err
		ep.opener.Wake()
	}
}

// establish makes the flow of a handshake that the segment last has ended.
func (o *opening) establish(last *tcpconn.Segment) {
	ep, fs, id := o.ep, o.ep.fs, o.key.ID()
	if o.hold == binding.NotHeld {
		o.hold = fs.ports.Reserve(id, bool(setOr(ep, api.ReuseAddr(true)))) // a listener has the option by default
		fs.handshakes.Passive++
	}
	fs.handshakes.lastNumber++
	f := fs.newFlows.New() // a literal would be built on the stack, which each handler that runs a turn would have to grow
	f.fs, f.number, f.key, f.nic, f.hold, f.path, f.epoch = fs, fs.handshakes.lastNumber, o.key, o.nic, o.hold, o.path, o.epoch
	f.resolvedAt, f.handshakeIn, f.handshakeOut = fs.clock.Present()-int64(resolveInterval), o.segmentsIn, o.segmentsOut
	h := o.Agreed(last, fs.clock.Present())
	h.PathMSS = f.followPathMTU()
	fs.initFlow(f, h)
	f.timer.Init(fs.clock, f.expire)
	f.path.Route.ConfirmReachable()
	f.share = fs.memory.Open(gv.IP(id.RemoteAddress))
	f.inherit(ep)
	fs.table.add(f)
	fs.count.Add(1)
	if ep.listener != nil {
		ep.enqueue(f)
	} else {
		ep.opener.Established(f)
	}
	if last.Flags&tcpconn.SYN == 0 {
		f.receive(last, nil)
		return
	}
	f.handshakeIn++
	fs.countReceived(last)
	f.send(tcpconn.AckNow)
}

// initFlow gives a flow its connection, with the default options.
func (fs *Set) initFlow(f *Flow, h tcpconn.Handshake) {
	d, now := &fs.handshakes.Defaults, fs.clock.Present()
	f.fs, f.timerAt, f.linger, h.Congestion = fs, timers.Never, -1, d.Congestion
	f.conn.Init(h, tcpconn.Options{ReadBuffer: d.ReadBuffer, WriteBuffer: d.WriteBuffer, MaxReadBuffer: d.MaxBuffer, MaxWriteBuffer: d.MaxBuffer}, &fs.shared, now)
	f.conn.SetKeepAlive(tcpconn.KeepAlive{Idle: 2 * time.Hour, Interval: 75 * time.Second, Count: 9}, now) // Linux's
}
