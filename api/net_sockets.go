package api

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"syscall"
	"time"
)

// NetSockets is a [Transport] over the operating system's own sockets, such as the one of package
// kernel. On it the net API returns the types of package net: *net.TCPConn, *net.TCPListener and
// *net.UDPConn. For [Net.TCPInfo] it may also have the method NetTCPInfo(*net.TCPConn) (TCPInfo, error).
type NetSockets interface {
	// DialNet is the method DialContext of d. ListenNet and ListenPacketNet are the methods Listen
	// and ListenPacket of c.
	DialNet(ctx context.Context, d *net.Dialer, network, address string) (net.Conn, error)
	ListenNet(ctx context.Context, c *net.ListenConfig, network, address string) (net.Listener, error)
	ListenPacketNet(ctx context.Context, c *net.ListenConfig, network, address string) (net.PacketConn, error)

	// SetNetOption sets an option of a socket of package net that is not bound or connected yet. It
	// fails as an op of KindOption does.
	SetNetOption(c syscall.RawConn, network string, o Option) error
}

// netSockets returns the transport if package net makes the sockets of a network, else nil. For
// ICMP package net has no sockets that work without root.
func (n *Net) netSockets(network string) NetSockets {
	sockets, ok := n.lib.transport.(NetSockets)
	if nw, known := ParseNetwork(network); !ok || known && nw.icmp() {
		return nil
	}
	n.lib.mu.Lock()
	defer n.lib.mu.Unlock()
	if n.lib.exiting {
		return closedSockets{sockets}
	}
	return sockets
}

// closedSockets are the NetSockets of a LibOS after its Exit.
type closedSockets struct{ NetSockets }

func (closedSockets) DialNet(_ context.Context, _ *net.Dialer, network, _ string) (net.Conn, error) {
	return nil, &net.OpError{Op: "dial", Net: network, Err: net.ErrClosed}
}

func (closedSockets) ListenNet(_ context.Context, _ *net.ListenConfig, network, _ string) (net.Listener, error) {
	return nil, &net.OpError{Op: "listen", Net: network, Err: net.ErrClosed}
}

func (closedSockets) ListenPacketNet(_ context.Context, _ *net.ListenConfig, network, _ string) (net.PacketConn, error) {
	return nil, &net.OpError{Op: "listen", Net: network, Err: net.ErrClosed}
}

// isEmpty reports whether k has neither Servers, Hosts, Search nor Known. Then names on [NetSockets]
// are looked up as the machine does.
func (k *Names) isEmpty() bool {
	return len(k.Servers) == 0 && len(k.Hosts) == 0 && len(k.Search) == 0 && k.Known == nil
}

// packageNet returns a dialer of package net with the settings of d.
func (d *Dialer) packageNet(sockets NetSockets, nw Network) *net.Dialer {
	own := &net.Dialer{
		Timeout: d.Timeout, FallbackDelay: d.FallbackDelay, KeepAlive: d.KeepAlive, KeepAliveConfig: d.KeepAliveConfig,
		LocalAddr: netAddr(nw, d.LocalAddr),
	}
	if len(d.Options) == 0 && d.Control == nil {
		return own
	}
	own.ControlContext = func(ctx context.Context, network, address string, c syscall.RawConn) error {
		set := func(o Option) error { return callError("setsockopt", sockets.SetNetOption(c, network, o)) }
		for _, o := range d.Options {
			if err := set(o); err != nil {
				return err
			}
		}
		if d.Control == nil {
			return nil
		}
		return d.Control(ctx, network, address, set)
	}
	return own
}

// dialNet connects a socket of package net to one address until end, if that is not zero. Its
// errors are not wrapped.
func (d *Dialer) dialNet(ctx context.Context, sockets NetSockets, end time.Time, nw Network, addr netip.AddrPort) (net.Conn, error) {
	own := d.packageNet(sockets, nw)
	own.Timeout, own.Deadline = 0, end
	c, err := sockets.DialNet(ctx, own, nw.ofFamily(addr.Addr()), addr.String())
	if op := (*net.OpError)(nil); errors.As(err, &op) {
		err = op.Err
	}
	return c, err
}

// packageNet returns a configuration of package net with the settings of c, except the backlog,
// which package net chooses.
func (c *ListenConfig) packageNet(sockets NetSockets) *net.ListenConfig {
	own := &net.ListenConfig{KeepAlive: c.KeepAlive, KeepAliveConfig: c.KeepAliveConfig}
	if len(c.Options) == 0 {
		return own
	}
	own.Control = func(network, _ string, raw syscall.RawConn) error {
		for _, o := range c.Options {
			if err := callError("setsockopt", sockets.SetNetOption(raw, network, o)); err != nil {
				return err
			}
		}
		return nil
	}
	return own
}

// address returns the address to listen on, for package net. It resolves a name if c.Net has
// [Names]; otherwise package net does.
func (c *ListenConfig) address(ctx context.Context, network, address string) (string, error) {
	host, port, err := net.SplitHostPort(address)
	if err != nil || host == "" || c.Net.names.Load().isEmpty() {
		return address, nil // package net returns the error, if there is one
	}
	if _, err := netip.ParseAddr(host); err == nil {
		return address, nil
	}
	_, addrs, err := c.Net.resolve(ctx, earlier(ctx, time.Time{}), network, address, listening)
	if err != nil {
		return "", &net.OpError{Op: "listen", Net: network, Err: err}
	}
	return net.JoinHostPort(addrs[0].Addr().String(), port), nil
}
