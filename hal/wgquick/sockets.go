package wgquick

import "golang.zx2c4.com/wireguard/conn"

// familySockets is the UDP sockets of wireguard-go, with a workaround for peers of both IP
// versions. It sends over IPv6 through a copy of the Bind, which has the same sockets but its own
// pool of destination addresses. A second Bind could not share the port.
//
// Upstream cause (conn/bind_std.go): Send copies an IPv6 address into a pooled slice before it
// restores the slice's length. After a datagram over IPv4 it copies only 4 bytes, and the other 12
// are those of an earlier destination. Proposed fix: Set the length first.
type familySockets struct {
	conn.Bind           // receives, and sends over IPv4
	ipv6      conn.Bind // sends over IPv6; nil before Open
}

// Open implements [conn.Bind]. It succeeds only once, because the copy of a pool that has been used
// would share its contents. wireguard-go does not use the Bind during the call.
func (s *familySockets) Open(port uint16) ([]conn.ReceiveFunc, uint16, error) {
	if s.ipv6 != nil {
		return nil, 0, conn.ErrBindAlreadyOpen
	}
	receivers, port, err := s.Bind.Open(port)
	if err != nil {
		return nil, 0, err
	}
	s.ipv6 = s.Bind // the usual Bind of Windows does not have the bug
	if std, ok := s.Bind.(*conn.StdNetBind); ok {
		s.ipv6 = copyUnused(std)
	}
	return receivers, port, nil
}

// copyUnused copies a struct whose mutexes are unlocked, and whose pools have never been used. Vet
// cannot know that, and would reject a plain assignment.
func copyUnused[T any](p *T) *T { return new(*p) }

// Send implements [conn.Bind].
func (s *familySockets) Send(bufs [][]byte, to conn.Endpoint) error {
	if s.ipv6 != nil && to.DstIP().Is6() {
		return s.ipv6.Send(bufs, to)
	}
	return s.Bind.Send(bufs, to)
}
