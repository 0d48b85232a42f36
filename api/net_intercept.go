package api

import (
	"context"
	"net"
	"net/netip"
	"sync/atomic"
	"syscall"
	"time"
)

// Intercept returns an [Interceptor]: a listener for all TCP connections, or all UDP datagrams, that
// arrive at the host and are addressed to other hosts. network is "tcp" or "udp", also with a 4 or a 6
// appended. [LibOS.Intercept] documents what is intercepted, and the errors.
//
//	in, err := host.Net().Intercept("tcp", api.InterceptConfig{})
//	for {
//		p, err := in.Next()
//		if err != nil {
//			return err
//		}
//		go func() {
//			backend, err := net.Dial("tcp", p.Destination().String())
//			if err != nil {
//				p.Refuse()
//				return
//			}
//			conn, err := p.Accept()
//			…
//		}()
//	}
func (n *Net) Intercept(network string, c InterceptConfig) (*Interceptor, error) {
	nw, ok := ParseNetwork(network)
	if !ok || nw.icmp() {
		return nil, &net.OpError{Op: "intercept", Net: network, Err: net.UnknownNetworkError(network)}
	}
	s, err := n.lib.newSocket(context.Background(), n.lib.transport, nw, netip.AddrPort{}, nil)
	if err != nil {
		return nil, opError("intercept", "socket", network, nil, nil, err)
	}
	if err := s.intercept(c); err != nil {
		_ = s.close()
		return nil, opError("intercept", "setsockopt", network, nil, nil, err)
	}
	i := new(Interceptor)
	i.e.init(s, netip.AddrPort{}, netip.AddrPort{})
	return i, nil
}

// An Interceptor returns the connections that peers open to other hosts. Its methods are safe for
// concurrent use.
type Interceptor struct{ e netSocket }

// Next waits for the next connection, or the first datagram between two addresses.
func (i *Interceptor) Next() (*PendingConn, error) {
	s := i.e.s
	c := s.call(KindAccept)
	defer c.free()
	if err := i.e.run(&i.e.readDeadline, c); err != nil {
		return nil, i.e.failHere("accept", "accept", err)
	}
	return &PendingConn{
		s:      s.lib.addAccepted(c.op.NewSock, s.net),
		source: unmap(c.op.Peer), destination: unmap(c.op.Local),
	}, nil
}

// Open begins a UDP conversation as if source had sent a datagram to destination, and accepts it. So a gateway can pass on
// the datagrams of a host that its peer has not addressed yet. The result is as that of [PendingConn.Accept], and the
// same limits apply to it. Open sends nothing.
//
// Open fails with EADDRINUSE if the conversation or a request for it exists, with EADDRNOTAVAIL if the interceptor would
// not get such a datagram, with ENETUNREACH if there is no route to source, and with EOPNOTSUPP for TCP.
func (i *Interceptor) Open(source, destination netip.AddrPort) (net.Conn, error) {
	s, p := i.e.s, &PendingConn{source: unmap(source), destination: unmap(destination)}
	err := error(syscall.EOPNOTSUPP)
	if !s.net.Stream() {
		c := s.call(KindAccept)
		defer c.free()
		c.op.Opt = conversation{p.source, p.destination}
		if err = i.e.run(&i.e.writeDeadline, c); err == nil {
			p.s = s.lib.addAccepted(c.op.NewSock, s.net)
			return p.Accept()
		}
	}
	return nil, opError("open", "accept", s.net.String(), netAddr(s.net, source), netAddr(s.net, destination), err)
}

// A conversation is the option of the accept of Open. Package stack recognizes it by its method Conversation.
type conversation struct{ source, destination netip.AddrPort }

func (conversation) option() {}

// Conversation returns the arguments of Open.
func (c conversation) Conversation() (source, destination netip.AddrPort) {
	return c.source, c.destination
}

// Close ends the interceptor, and pending calls of Next with [net.ErrClosed]. Connections that were
// neither accepted nor refused are refused. Accepted ones stay open.
func (i *Interceptor) Close() error { return i.e.failHere("close", "close", i.e.close()) }

// SetDeadline bounds pending and future calls of Next; the zero time is no bound.
func (i *Interceptor) SetDeadline(t time.Time) error { return i.e.SetReadDeadline(t) }

// A PendingConn is a connection that a peer opens to another host. The peer waits for the answer, which
// is a call of Accept or of Refuse. If there is none within [InterceptConfig].Timeout, the host refuses
// the connection.
type PendingConn struct {
	s                   *socket
	source, destination netip.AddrPort
	accepting           atomic.Bool // Accept was called
	answered            atomic.Bool // s is closed, or belongs to the connection that Accept has returned
}

// Source returns the address of the peer.
func (p *PendingConn) Source() netip.AddrPort { return p.source }

// Destination returns the address that the peer has dialed.
func (p *PendingConn) Destination() netip.AddrPort { return p.destination }

// Accept completes the handshake and returns the connection: a [*Conn], or for UDP a connected
// [*PacketConn], whose first reads return the datagrams that have arrived. Its local address is the
// destination. Accept fails with ETIMEDOUT if the request has ended, with ECONNRESET if the peer has
// given up, and with ECONNABORTED if the interceptor was closed. A peer that gives up before the answer
// sends nothing, so only Accept reports it, after one round trip if its host still answers.
// A second call fails with EALREADY.
func (p *PendingConn) Accept() (net.Conn, error) {
	if err := p.accept(); err != nil {
		source, destination := netAddr(p.s.net, p.source), netAddr(p.s.net, p.destination)
		return nil, opError("accept", "accept", p.s.net.String(), source, destination, err)
	}
	return p.s.lib.net.conn(p.s, p.destination, p.source, keepAlive(0, net.KeepAliveConfig{})), nil
}

func (p *PendingConn) accept() error {
	if p.accepting.Swap(true) {
		return syscall.EALREADY
	}
	c := p.s.call(KindConnect)
	c.op.Addr = p.source
	if err := c.do().Err; err != nil {
		_ = p.Refuse()
		return err
	}
	if p.answered.Swap(true) {
		return net.ErrClosed // by a concurrent Refuse
	}
	return nil
}

// Refuse reports to the peer that nothing listens at the destination: by a reset, or for UDP by an
// ICMP message. The peer gets ECONNREFUSED. After Accept has returned, and after another Refuse, it
// does nothing. So it may be deferred.
func (p *PendingConn) Refuse() error {
	if p.answered.Swap(true) {
		return nil
	}
	return opError("refuse", "close", p.s.net.String(), nil, netAddr(p.s.net, p.destination), p.s.close())
}
