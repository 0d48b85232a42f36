package stack

import (
	"cmp"
	"math"
	"net"
	"net/netip"
	"slices"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/congestion"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/gvtcp"
	"github.com/ringtail-net/ringtail/stack/internal/steer"
	"github.com/ringtail-net/ringtail/stack/internal/tcpflow"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/waiter"
)

// unconnected is the kind of a TCP socket from its creation until it listens, or until its handshake has succeeded. It binds and
// dials. Reads, writes and the close are those of socket.conn, because they may wait for the handshake.
type unconnected struct {
	endpoint
	conn    *gvtcp.Conn     // socket.conn.stream
	presets tcpflow.Presets // for the flows that it dials or accepts

	// These are for a host with several cores.
	forAllCores bool         // if it listens, it does so on all of them
	options     []api.Option // that the program has set, if forAllCores
	shared      *sharedListener
}

func newUnconnected(s *socket, ep tcpip.Endpoint, wq *waiter.Queue) *unconnected {
	u := &unconnected{endpoint: endpoint{s: s, ep: ep}, conn: s.e.endpoints.NewConn(ep, wq, &s.conn)}
	s.conn.stream = u.conn
	return u
}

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
		// As on Linux, one connection more than the backlog may wait, and so at least one.
		u.finishAndShare(op, u.listen(min(max(op.Backlog, 0), math.MaxInt32-1)+1))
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
	case api.KindQuery:
		s.query(op, u.option)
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

func (u *unconnected) reset(err error) { u.s.conn.reset(err) }

func (u *unconnected) close() {
	e := u.s.e
	e.sockets.unconnected.Remove(&u.inUnconnected)
	if u.isCopy() {
		e.sockets.copies--
	}
	e.flows.Dial(u.ep, nil)
	u.s.conn.close()
}

func (u *unconnected) addresses() (local, peer netip.AddrPort) { return u.s.conn.addresses() }

func (u *unconnected) addStats(c *ConnStats) {
	u.s.conn.addStats(c)
	name, _ := u.option(api.Congestion(""))
	c.Congestion = string(name.(api.Congestion))
}

func (u *unconnected) executeBind(op *api.Op) error {
	if err := u.s.e.net.CheckZone(op.Addr.Addr(), syscall.ENODEV); err != nil {
		return err
	}
	if b := u.bindingTo(op.Addr); u.isTaken(b) || !u.claim(b) {
		return syscall.EADDRINUSE
	}
	u.reuseByDefault()
	err := u.bind(op.Addr)
	u.updateTable()
	u.updateClaim()
	u.s.names(op)
	return err
}

func (u *unconnected) listen(backlog int) error {
	s := u.s
	if s.e.drain.begun {
		return net.ErrClosed
	}
	defer u.updateClaim()
	defer u.updateTable()
	b := u.bindingTo(s.name(u.localAddress()))
	if b.Listening = true; u.isTaken(b) || !u.claim(b) {
		return syscall.EADDRINUSE // it was free when the socket was bound
	}
	u.reuseByDefault() // for a socket that Listen binds
	err := u.ep.Listen(backlog)
	if err == nil && s.kind == u {
		s.kind = newListener(u)
	}
	return gv.PortErrno(err, syscall.EADDRINUSE)
}

// reuseByDefault sets SO_REUSEADDR, unless the program has set api.ReuseAddr. So connections of an earlier listener do not
// prevent a bind. gVisor needs the option on both listeners, before they are bound.
func (u *unconnected) reuseByDefault() {
	if !u.reuseSet {
		u.ep.SocketOptions().SetReuseAddress(true)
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
	op.Err = u.dial(u.destination(op.Addr))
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
	case !u.mayDialFromPort(to):
		return syscall.EADDRNOTAVAIL
	}
	e.steer.ChoosePort(u.ep, to)
	defer u.updateTable()
	err := u.connectStream(to)
	if _, started := err.(*tcpip.ErrConnectStarted); !started {
		return cmp.Or(gv.PortErrno(err, syscall.EADDRNOTAVAIL), error(syscall.EISCONN))
	}
	s.conn.dialed = true
	e.flows.Dial(u.ep, &s.conn)
	u.conn.SetDialed()
	if s.conn.ackedWrites != nil {
		u.conn.TrackAcks()
	}
	s.wake() // a connection to this host may be established already
	return nil
}

// mayDialFromPort reports whether a connect of a bound socket would have other addresses than all flows and than the dials of
// other cores. gVisor finds only its own connections.
func (u *unconnected) mayDialFromPort(to tcpip.FullAddress) bool {
	e, local, peer := u.s.e, u.localAddress(), gv.IP(to.Addr)
	if local.Port == 0 {
		return true
	}
	if r, err := e.st.FindRoute(cmp.Or(local.NIC, to.NIC), local.Addr, gv.Address(peer), gv.Protocol(peer), false); err == nil {
		defer r.Release()
		if e.flows.Has(stack.TransportEndpointID{LocalAddress: r.LocalAddress(), LocalPort: local.Port, RemoteAddress: r.RemoteAddress(), RemotePort: to.Port}) {
			return false
		}
	}
	b := u.bindingTo(u.s.name(local))
	b.Peer, b.PerCore = u.s.name(to), false
	return u.claim(b)
}

func (u *unconnected) isConnecting() bool {
	state := u.conn.State()
	return state == tcp.StateConnecting || state == tcp.StateSynSent || state == tcp.StateSynRecv
}

// updateConnected reports whether a handshake has succeeded on gVisor's TCP. The socket is a connection then, even if the connect
// was cancelled.
func (u *unconnected) updateConnected() bool {
	if !u.s.conn.dialed || u.isConnecting() || u.conn.State() == tcp.StateError || u.conn.State() == tcp.StateClose {
		return false
	}
	u.setConnected()
	return true
}

func (u *unconnected) setConnected() {
	u.s.e.flows.Dial(u.ep, nil)
	u.conn.SetConnected()
	u.s.conn.begin(u.conn)
}

func (u *unconnected) setOption(o api.Option) error {
	switch o := o.(type) {
	case api.ReadBuffer:
		u.presets.FixedReadBuffer = true
	case api.WriteBuffer:
		u.presets.FixedWriteBuffer = true
	case api.ReuseAddr:
		u.reuseSet = true
	case api.InterceptConfig:
		return u.intercept(o)
	case api.Congestion:
		if u.s.e.mode.ownTCP && slices.Contains(congestion.Names, string(o)) {
			u.presets.Congestion = string(o)
			u.conn.SetOption(o) // in case the connection stays with gVisor, which has no BBR
			return nil
		}
	}
	return u.s.conn.setOption(o)
}

func (u *unconnected) option(o api.Option) (api.Option, error) {
	if e := u.s.e; e.mode.ownTCP {
		switch o.(type) {
		case api.Congestion:
			return api.Congestion(cmp.Or(u.presets.Congestion, e.flows.Congestion())), nil
		case api.RACK:
			return api.RACK(true), nil
		}
	}
	return u.s.conn.option(o)
}
