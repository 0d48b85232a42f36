package api

import (
	"net"
	"net/netip"
	"time"
)

// A Listener accepts TCP connections. Its methods are safe for concurrent use.
type Listener struct {
	e         netSocket
	keepAlive net.KeepAliveConfig
}

var _ net.Listener = (*Listener)(nil)

func newListener(s *socket, local netip.AddrPort, keepAlive net.KeepAliveConfig) *Listener {
	l := &Listener{keepAlive: keepAlive}
	l.e.init(s, local, netip.AddrPort{})
	return l
}

// Accept waits for the next connection and returns it, a [*Conn].
func (l *Listener) Accept() (net.Conn, error) {
	s := l.e.s
	c := s.call(KindAccept)
	defer c.free()
	if err := l.e.run(&l.e.readDeadline, c); err != nil {
		return nil, l.e.failLocal("accept", "accept", err)
	}
	accepted := s.lib.addAccepted(c.op.NewSock, s.net)
	return s.lib.net.conn(accepted, unmap(c.op.Local), unmap(c.op.Peer), l.keepAlive), nil
}

// Close closes the listener. Pending accepts fail with [net.ErrClosed], and connections still in
// the accept queue are reset. Accepted connections stay open.
func (l *Listener) Close() error { return l.e.failLocal("close", "close", l.e.close()) }

// Addr returns the local address, a [*net.TCPAddr].
func (l *Listener) Addr() net.Addr { return l.e.local }

// SetDeadline sets the deadline for pending and future accepts. The zero time means no deadline.
func (l *Listener) SetDeadline(t time.Time) error { return l.e.SetReadDeadline(t) }
