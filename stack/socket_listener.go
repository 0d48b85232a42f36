package stack

import (
	"net"
	"net/netip"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/limit"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/waiter"
)

// listener is the kind of a TCP socket that listens. It keeps its options and its address as an unconnected socket does.
type listener struct {
	*unconnected
	// take executes an accept, and returns false if nothing waits to be accepted. An interceptor replaces it.
	take func(*api.Op) (done bool)
}

func newListener(u *unconnected) *listener {
	l := &listener{unconnected: u}
	l.take = l.takeConnection
	return l
}

// listener returns the listener of a TCP socket that listens or intercepts, and otherwise nil.
func (s *socket) listener() *listener {
	k := s.kind
	if in, ok := k.(*interceptor); ok {
		k = in.base
	}
	l, _ := k.(*listener)
	return l
}

func (s *socket) isListening() bool { return s.listener() != nil && s.conn.state() == tcp.StateListen }

func (l *listener) execute(op *api.Op) {
	switch s := l.s; op.Kind {
	case api.KindAccept:
		if l.shared != nil {
			l.shared.accept(l, op)
		} else {
			s.start(&s.accepts, op, l.take)
		}
	case api.KindConnect:
		finish(op, syscall.EOPNOTSUPP)
	case api.KindRead:
		finish(op, syscall.ENOTCONN)
	case api.KindShutdown:
		if op.How&api.ShutRead != 0 {
			l.resetUnaccepted()
		}
		err := s.conn.shutdown(op.How)
		if s.isListening() {
			finish(op, err)
			return
		}
		s.kind = l.unconnected
		s.accepts.fail(syscall.EINVAL) // as an accept does from now on
		l.failShared(syscall.EINVAL)
		l.updateClaim()
		l.finishUnshared(op, err)
	case api.KindClose:
		s.kind.close()
		l.finishUnshared(op, nil)
	default:
		l.unconnected.execute(op)
	}
}

func (l *listener) serve() {
	l.s.connects.fail(syscall.EOPNOTSUPP) // one may have waited for a device's backlog since before the listen
	l.s.progress(&l.s.accepts, l.take)
	if l.shared != nil {
		l.shared.serve(l)
	}
	l.s.conn.serveBytes() // a write fails, but may have waited for a backlog
}

func (l *listener) reset(err error) {
	l.resetUnaccepted()
	l.unconnected.reset(err)
	l.failShared(err)
}

func (l *listener) close() {
	l.failShared(net.ErrClosed)
	l.resetUnaccepted()
	l.unconnected.close()
	if l.shared != nil {
		l.shared.serve(l) // the next accept may be waiting for this socket
	}
}

func (l *listener) takeConnection(op *api.Op) (done bool) {
	var peer tcpip.FullAddress // if the peer has reset the connection since, only Accept returns its address
	ep, wq, err := l.ep.Accept(&peer)
	if _, waits := err.(*tcpip.ErrWouldBlock); waits {
		return false
	}
	if op.Err = gv.Errno(err); err == nil {
		e := l.s.e
		s := e.newSocket(l.s.network)
		l.pass(&s.conn, ep, wq, gv.IP(peer.Addr))
		op.NewSock, op.Local, op.Peer = s, s.name(s.conn.stream.LocalAddress()), e.net.AddrPort(peer)
	}
	return true
}

// pass makes c the connection whose endpoint the listener has returned. This decides on which TCP the connection runs. It
// inherits the listener's options, as on Linux.
func (l *listener) pass(c *connection, ep tcpip.Endpoint, wq *waiter.Queue, peer netip.Addr) {
	e := l.s.e
	c.countedPeer = limit.PeerOf(peer)
	e.peers.counts.Add(c.countedPeer)
	if l.s.conn.ackedWrites != nil {
		c.ackedWrites = new(ackedWrites)
	}
	if f := e.flows.Claim(ep); f != nil {
		presets := l.presets
		presets.Listener = l.ep
		c.adopt(f, presets)
		return
	}
	ep.SocketOptions().SetLinger(l.ep.SocketOptions().GetLinger()) // gVisor copies only the other options
	conn := e.endpoints.NewConn(ep, wq, c)
	if conn.SetConnected(); c.ackedWrites != nil {
		conn.TrackAcks()
	}
	c.begin(conn)
}

// resetUnaccepted resets the flows in the accept queue before the listener ends, because gVisor would only abort their endpoints.
func (l *listener) resetUnaccepted() {
	for flows := &l.s.e.flows; flows.Unaccepted().Len() > 0; {
		ep, _, err := l.ep.Accept(nil)
		if err != nil {
			return
		}
		flows.Reject(ep)
	}
}
