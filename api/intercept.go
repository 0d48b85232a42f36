package api

import (
	"errors"
	"net/netip"
	"syscall"
	"time"
)

// InterceptConfig configures [Net.Intercept] and [LibOS.Intercept]. The zero value works.
type InterceptConfig struct {
	// Backlog is how many requests may wait for their answer, or be in their handshake, at a time. The
	// packets of further requests are dropped. TCP peers try again. Zero: 1024.
	Backlog int

	// Timeout is how long a request waits. Then the host refuses it, so a request that the program has
	// forgotten ends, too. An accepted TCP connection has the same time for its handshake. Zero: 30
	// seconds.
	Timeout time.Duration

	// Idle is how long an accepted UDP conversation may last without a datagram in either direction.
	// After this time, at most twice as long, its calls fail with ETIMEDOUT, and the next datagram is
	// a new request. Zero: no limit. A conversation also ends so if it has been idle for longest, and a
	// new one would exceed the host's limits of connections.
	Idle time.Duration
}

func (InterceptConfig) option() {}

// Intercept makes a queue that gets all TCP connections, or all UDP datagrams, that arrive at the host
// and are addressed to other hosts: the base of gateways and subnet routers. The peer waits until the
// program has answered. So a gateway connects to the destination first, and the peer sees the same
// result.
//
//	qd, err := lib.Intercept(api.TCP, api.InterceptConfig{})
//	lib.Accept(qd)
//	…
//	// The completion of the Accept: c.From is the source, c.To the destination.
//	lib.Connect(c.New, c.From) // accepts
//	lib.Close(c.New)           // or refuses: the peer gets ECONNREFUSED
//
// The completion of Connect means that the connection is established. Until then only LocalAddr,
// PeerAddr, Connect and Close work on c.New. Other calls fail with ENOTCONN. The local address of c.New
// is the destination. For UDP a request is the first datagrams from one address to another one. Pop
// returns them after Connect. Such a conversation can still be refused, by a Close with a [Linger] of 0.
//
// Packets to the host's own addresses are never intercepted. Closing the queue of Intercept refuses all
// requests whose connection is not established yet.
//
// Intercept fails with EADDRINUSE if another queue intercepts the same packets, and with an error for
// which errors.Is reports [errors.ErrUnsupported] if the transport is no host of package stack, if the
// host forwards packets itself, or if all its devices deliver only packets to the host's own addresses.
func (l *LibOS) Intercept(n Network, c InterceptConfig) (QD, error) {
	qd, err := l.Socket(n)
	if err != nil {
		return 0, err
	}
	s, err := l.socket("intercept", qd)
	if err == nil {
		err = l.fail("intercept", qd, netip.AddrPort{}, s.intercept(c))
	}
	if err != nil {
		_ = l.Close(qd)
		return 0, err
	}
	return qd, nil
}

// intercept makes a new socket one that intercepts. Transports that cannot do so lack the option.
func (s *socket) intercept(c InterceptConfig) error {
	err := s.setOption(c)
	if errors.Is(err, syscall.ENOPROTOOPT) {
		return syscall.EOPNOTSUPP
	}
	return err
}
