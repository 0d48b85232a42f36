package stack

import (
	"cmp"
	"math"
	"net"
	"net/netip"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/gvtcp"
	"github.com/ringtail-net/ringtail/stack/internal/steer"
	"github.com/ringtail-net/ringtail/stack/internal/tcpflow"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// unconnected is the kind of a TCP socket from its creation until it listens, or until its handshake has succeeded. It binds and
// dials. Reads, writes and the close are those of socket.conn, because they may wait for the handshake.
//
// Its stream is own on Ringtail's TCP, and conn on gVisor's. On Ringtail's it has an endpoint of gVisor only while it is bound or
// listens. That endpoint holds the port. It gets all options too, because it takes the new connections after gvisorlink.Do.
type unconnected struct {
	endpoint
	own  *tcpflow.Endpoint // nil on gVisor's TCP
	conn *gvtcp.Conn       // of endpoint.ep

	fixedPort bool      // the program has bound the socket to a port of its choice
	takeover  *takeover // precedes the dial from such a port; else nil

	// These are for a host with several cores.
	forAllCores bool         // if it listens, it does so on all of them
	options     []api.Option // that the program has set, if forAllCores
	shared      *sharedListener
	dialsTo     netip.AddrPort // if the API has announced it
}

// needEndpoint makes sure that the socket has an endpoint of gVisor. It fails once the socket has dialed.
func (u *unconnected) needEndpoint() error {
	if u.ep != nil {
		return nil
	}
	if u.own.State() != tcp.StateInitial {
		return syscall.EINVAL
	}
	s := u.s
	ep, wq, err := s.e.newEndpoint(s.network, gv.Protocol(wildcardOf(s.network)))
	if err != nil {
		return err
	}
	u.ep, u.conn = ep, s.e.endpoints.NewConn(ep, wq, &s.conn)
	for _, o := range u.own.Options() {
		u.conn.SetOption(o) // gVisor lacks some, such as BBR
	}
	return nil
}

// releasePort closes the endpoint of gVisor that a socket on Ringtail's TCP may have.
func (u *unconnected) releasePort() {
	if u.own != nil && u.ep != nil {
		u.conn.Release()
		u.ep, u.conn = nil, nil
	}
}

func (u *unconnected) localAddress() tcpip.FullAddress { return u.s.conn.stream.LocalAddress() }

// Established implements tcpflow.Opener.
func (u *unconnected) Established(f *tcpflow.Flow) {
	u.s.conn.adopt(f)
	u.s.wake()
}

// Wake implements tcpflow.Opener.
func (u *unconnected) Wake() { u.s.wake() }

func (u *unconnected) execute(op *api.Op) {
	s := u.s
	if u.updateConnected() { // the handshake may have ended since the socket was served
		s.conn.execute(op)
		return
	}
	switch op.Kind {
	case api.KindBind:
		finish(op, u.executeBind(op))
	case api.KindListen:
		u.finishAndShare(op, u.listen(min(max(op.Backlog, 0), math.MaxInt32-1)))
	case api.KindConnect:
		// A cancelled connect leaves its handshake under way. As on Linux, the next connect returns EALREADY during the
		// handshake, and the result afterwards.
		if s.connects.Len() > 0 || s.conn.dialed && u.isConnecting() {
			finish(op, syscall.EALREADY)
		} else {
			s.start(&s.connects, op, u.tryConnect)
		}
	case api.KindOption:
		u.finishAndShare(op, s.setOption(op.Opt, u.setOption))
	default:
		s.conn.execute(op)
	}
}

func (u *unconnected) serve() {
	if !u.updateConnected() {
		u.s.progress(&u.s.connects, u.tryConnect)
		if u.s.connects.Len() > 0 {
			u.s.conn.serveBytes()
			return
		}
	}
	u.s.conn.serve()
}

func (u *unconnected) reset(err error) {
	u.s.conn.reset(err)
	u.releasePort()
}

func (u *unconnected) close() {
	e := u.s.e
	e.sockets.unconnected.Remove(&u.inUnconnected)
	if u.isCopy() {
		e.sockets.copies--
	}
	u.s.conn.close()
	u.releasePort()
}

func (u *unconnected) addresses() (local, peer netip.AddrPort) { return u.s.conn.addresses() }

func (u *unconnected) addStats(c *ConnStats) { u.s.conn.addStats(c) }

func (u *unconnected) executeBind(op *api.Op) error {
	if err := u.s.e.net.CheckZone(op.Addr.Addr(), syscall.ENODEV); err != nil {
		return err
	}
	if err := u.needEndpoint(); err != nil {
		return err
	}
	if b := u.bindingTo(op.Addr); u.isTaken(b) || !u.claim(b) {
		return syscall.EADDRINUSE
	}
	u.reuseByDefault()
	var err error
	if op.Addr.Port() != 0 || u.dialsTo.Port() == 0 || u.reuseSet || !u.bindForDial(op.Addr.Addr(), u.fullAddress(u.dialsTo)) {
		err = u.bind(op.Addr)
	}
	if err == nil {
		u.fixedPort = op.Addr.Port() != 0
	}
	if err == nil && u.own != nil {
		u.own.Bind(u.endpoint.localAddress())
	}
	u.updateTable()
	u.updateClaim()
	u.s.names(op)
	return err
}

// bindForDial binds the socket to a port whose replies from a peer arrive at this core, and reports whether it has found one. It
// finds none on a host with one core.
func (u *unconnected) bindForDial(from netip.Addr, to tcpip.FullAddress) bool {
	var source tcpip.Address
	if !from.IsUnspecified() {
		source = gv.Address(from)
	}
	so := u.ep.SocketOptions()
	reuses := so.GetReuseAddress()
	for port := range u.s.e.steer.Ports(source, to) {
		so.SetReuseAddress(true) // connections to other peers may have the port too
		if u.bind(netip.AddrPortFrom(from, port)) == nil {
			return true
		}
	}
	so.SetReuseAddress(reuses)
	return false
}

func (u *unconnected) listen(backlog int) error {
	s := u.s
	if s.e.drain.begun {
		return net.ErrClosed
	}
	if err := u.needEndpoint(); err != nil {
		return err
	}
	defer u.updateClaim()
	defer u.updateTable()
	b := u.bindingTo(s.name(u.localAddress()))
	if b.Listening = true; u.isTaken(b) || !u.claim(b) {
		return syscall.EADDRINUSE // it was free when the socket was bound
	}
	u.reuseByDefault()                               // for a socket that Listen binds
	if err := u.ep.Listen(backlog + 1); err != nil { // as on Linux, one connection more than the backlog may wait
		return gv.PortErrno(err, syscall.EADDRINUSE)
	}
	if u.own != nil {
		u.own.Bind(u.endpoint.localAddress())
		u.own.Listen(u.ep.(stack.TransportEndpoint), backlog, u)
	}
	if s.kind == u {
		s.kind = newListener(u)
	}
	return nil
}

// reuseByDefault sets SO_REUSEADDR, unless the program has set api.ReuseAddr. So connections of an earlier listener do not
// prevent a bind. gVisor needs the option on both listeners, before they are bound.
func (u *unconnected) reuseByDefault() {
	if !u.reuseSet {
		u.passOption(api.ReuseAddr(true))
	}
}

// isTaken reports whether another socket of the core listens at an address that overlaps with b. With ReuseAddr gVisor allows
// that if one of the two addresses is the wildcard, and the newer listener gets the connections. On Linux the bind fails. Unless
// the program has set ReuseAddr, all other TCP sockets count too, except accepted connections.
func (u *unconnected) isTaken(b steer.Binding) bool {
	for _, o := range u.s.e.sockets.byPort[b.At.Port()] {
		if o == u.s || u.reuseSet && !o.isListening() {
			continue
		}
		other := steer.Binding{At: o.name(o.conn.stream.LocalAddress()), DualStack: o.network == api.TCP}
		if other.At.Port() == b.At.Port() && b.Overlaps(other) {
			return true
		}
	}
	return false
}

func (u *unconnected) bindingTo(at netip.AddrPort) steer.Binding {
	return steer.Binding{Socket: u.s.number, At: at, DualStack: u.s.network == api.TCP, Reuses: u.reuseSet, PerCore: !u.forAllCores}
}

// claim reports whether the sockets of the other cores allow a binding, and then records it.
func (u *unconnected) claim(b steer.Binding) bool {
	return u.isCopy() || u.s.e.steer.Claim(&u.s.conn.claim, b)
}

// updateClaim tells the other cores the address that the socket has after a bind or a listen.
func (u *unconnected) updateClaim() {
	if !u.isCopy() {
		b := u.bindingTo(u.s.name(u.localAddress()))
		b.Listening = u.s.isListening()
		u.s.e.steer.Rebind(&u.s.conn.claim, b)
	}
}

// updateTable brings the indexes of the socket table up to date.
func (u *unconnected) updateTable() {
	t := &u.s.e.sockets
	if u.s.conn.dialed {
		t.unconnected.Remove(&u.inUnconnected)
	} else {
		t.unconnected.Add(&u.inUnconnected, u.s)
	}
	t.setPort(u.s, u.localAddress().Port)
}

// tryConnect starts a handshake, and later puts its result into op. It returns false while the handshake is under way.
func (u *unconnected) tryConnect(op *api.Op) (done bool) {
	switch c := &u.s.conn; {
	case c.dialed && u.isConnecting():
		return false
	case c.dialed:
		if c.endConnect(op); op.Err == nil {
			u.setConnected()
		}
		return true
	case u.s.awaitsBacklog():
		return false
	}
	remote := u.destination(op.Addr)
	if u.fixedPort && u.s.conn.state() == tcp.StateBound {
		done, inUse := u.takeOver(remote)
		if !done {
			return false
		}
		if inUse {
			op.Err = syscall.EADDRNOTAVAIL
			return true
		}
	}
	op.Err = u.dial(remote)
	return op.Err != nil
}

// dial sends a SYN.
func (u *unconnected) dial(remote netip.AddrPort) error {
	s, e := u.s, u.s.e
	if err := u.checkDestination(remote.Addr()); err != nil {
		return err
	}
	to := u.fullAddress(remote)
	switch {
	case e.net.IsBroadcast(to) || remote.Addr().Unmap().IsMulticast():
		return syscall.ENETUNREACH // gVisor would send a SYN all the same, and wait
	case !e.net.MayResolve(remote.Addr()):
		return syscall.EHOSTUNREACH
	case u.ep != nil && !u.mayDialFromPort(to):
		return syscall.EADDRNOTAVAIL
	}
	if u.own != nil && !e.mode.ownTCP && u.needEndpoint() == nil { // gvisorlink.Do was called since the socket was made
		u.own, s.conn.stream = nil, u.conn
	}
	e.steer.ExpectReplies()
	defer u.updateTable()
	if u.own == nil {
		return u.dialByGVisor(to)
	}
	if err := u.own.Dial(to, u); err != nil {
		return err
	}
	s.conn.dialed = true
	u.releasePort() // the handshake has reserved it
	return nil
}

func (u *unconnected) dialByGVisor(to tcpip.FullAddress) error {
	s := u.s
	if u.localAddress().Port == 0 {
		u.bindForDial(wildcardOf(s.network), to) // otherwise gVisor chooses a port
	}
	err := u.connectStream(to)
	if _, started := err.(*tcpip.ErrConnectStarted); !started {
		return cmp.Or(gv.PortErrno(err, syscall.EADDRNOTAVAIL), error(syscall.EISCONN))
	}
	s.conn.dialed = true
	if u.conn.SetDialed(); s.conn.ackedWrites != nil {
		u.conn.TrackAcks()
	}
	s.wake() // a connection to this host may be established already
	return nil
}

// mayDialFromPort reports whether a connect of a bound socket would have other addresses than the dials of other cores.
func (u *unconnected) mayDialFromPort(to tcpip.FullAddress) bool {
	local := u.localAddress()
	if local.Port == 0 {
		return true
	}
	b := u.bindingTo(u.s.name(local))
	b.Peer, b.PerCore = u.s.name(to), false
	return u.claim(b)
}

func (u *unconnected) isConnecting() bool {
	state := u.s.conn.state()
	return state == tcp.StateConnecting || state == tcp.StateSynSent || state == tcp.StateSynRecv
}

// updateConnected reports whether a handshake has succeeded on gVisor's TCP. The socket is a connection then, even if the connect
// was cancelled.
func (u *unconnected) updateConnected() bool {
	if !u.s.conn.dialed || u.own != nil || u.isConnecting() || u.conn.State() == tcp.StateError || u.conn.State() == tcp.StateClose {
		return false
	}
	u.setConnected()
	return true
}

func (u *unconnected) setConnected() {
	u.conn.SetConnected()
	u.s.conn.begin(u.conn)
}

func (u *unconnected) setOption(o api.Option) error {
	switch o := o.(type) {
	case api.ReuseAddr:
		u.reuseSet = true
	case api.InterceptConfig:
		return u.intercept(o)
	}
	return u.passOption(o)
}

// passOption sets an option of the stream, and of the endpoint that holds its port.
func (u *unconnected) passOption(o api.Option) error {
	err := u.s.conn.setOption(o)
	if err == nil && u.own != nil && u.conn != nil {
		u.conn.SetOption(o) // gVisor lacks some, such as BBR
	}
	return err
}
