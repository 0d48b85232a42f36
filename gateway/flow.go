package gateway

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"net/netip"
	"time"

	"github.com/ringtail-net/ringtail/api"
)

// A Flow is a TCP connection or a UDP conversation that a guest opens.
type Flow struct {
	Network     string         // "tcp" or "udp"
	Source      netip.AddrPort // the guest; it can claim any address of its link
	Destination netip.AddrPort // the address that the guest has dialed
	Target      netip.AddrPort // the address to dial: Destination, or 127.0.0.1 for LoopbackAddr

	Counters // may be read at any time

	pending  *api.PendingConn
	deadline time.Time // of Gateway.Dial
	client   net.Conn  // nil until the flow is accepted
	peeked   bytes.Buffer
}

// maxPeek is how many bytes the reader of Peek returns. A ClientHello needs a few thousand.
const maxPeek = 64 << 10

// Peek accepts a TCP connection before its dial, and returns a reader of the guest's first 64 KiB, such as the
// ClientHello of TLS. The target still gets all bytes. Call it at most once, and use the reader only within
// [Gateway].Dial. Reads fail when Gateway.Timeout is over.
//
// The price: the guest's connect succeeds even if the target is dead. An error of Dial then resets the connection.
func (f *Flow) Peek() (io.Reader, error) {
	if f.Network != "tcp" {
		return nil, errors.ErrUnsupported
	}
	client, err := f.pending.Accept()
	if err != nil {
		return nil, err
	}
	f.client = client
	client.SetReadDeadline(f.deadline) // fails only with the connection
	return io.TeeReader(io.LimitReader(client, maxPeek), &f.peeked), nil
}

// intercept serves the flows of one network until ctx ends or the host fails.
func (s *server) intercept(ctx context.Context, network string) error {
	in, err := s.host.Net().Intercept(network, api.InterceptConfig{Timeout: 2 * s.Timeout, Idle: s.Idle})
	if err != nil {
		return err
	}
	defer in.Close()
	defer context.AfterFunc(ctx, func() { in.Close() })()
	for {
		p, err := in.Next()
		if err != nil {
			return err
		}
		f := &Flow{Network: network, Source: p.Source(), Destination: p.Destination(), Target: p.Destination(), pending: p}
		s.running.Go(func() {
			err := s.forward(ctx, f)
			p.Refuse() // does nothing after Accept
			if s.Done != nil {
				s.Done(f, err)
			}
		})
	}
}

// forward dials the target of a flow, accepts the flow, and copies its data.
func (s *server) forward(ctx context.Context, f *Flow) error {
	target, err := s.dial(ctx, f)
	if err != nil {
		if f.client != nil {
			Reset(f.client)
		}
		return err
	}
	if f.client == nil {
		if f.client, err = f.pending.Accept(); err != nil { // the guest has given up
			Reset(target)
			return err
		}
	}
	return join(ctx, f.client, target, f.peeked.Bytes(), &f.Counters)
}

func (s *server) dial(ctx context.Context, f *Flow) (net.Conn, error) {
	if s.Loopback && f.Destination.Addr() == loopbackAddr {
		f.Target = netip.AddrPortFrom(netip.AddrFrom4([4]byte{127, 0, 0, 1}), f.Destination.Port())
	} else if err := s.rules.check(f.Destination.Addr()); err != nil {
		return nil, err
	}
	ctx, cancel := context.WithTimeout(ctx, s.Timeout)
	defer cancel()
	f.deadline, _ = ctx.Deadline()
	target, err := s.Dial(ctx, f)
	if f.client != nil {
		f.client.SetReadDeadline(time.Time{})
	}
	return target, err
}
