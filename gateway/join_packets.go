package gateway

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"

	"github.com/ringtail-net/ringtail/api"
)

// JoinPackets is [Join] for two sockets that are not connected. It relays a client's UDP or pings:
//
//	client, err := pending.Accept() // of an interceptor with api.InterceptConfig.BySource
//	…
//	target, err := net.ListenPacket("udp", "") // or the net.PacketConn of a proxy protocol
//	…
//	err = gateway.JoinPackets(ctx, client.(net.PacketConn), target, nil)
//
// It writes each datagram to the other socket, with the address that its read has returned. So target's
// WriteTo gets the address to which the client has sent, as a [*net.UDPAddr], and target's ReadFrom must
// return the IP address and port of the datagram's original sender. To filter or redirect datagrams,
// wrap these two methods. A datagram that can't be written is dropped, and counted in n, which may be nil.
//
// JoinPackets closes both sockets and returns when a read fails or ctx is done. Close must therefore end
// a waiting ReadFrom. The result is nil if the client's socket has expired.
//
// While it waits, JoinPackets holds no buffer for an [*api.PacketConn], nor on Unix for a [*net.UDPConn].
// Any other socket costs 64 KiB, because a smaller buffer could truncate a datagram. If your target is of
// that kind, answer DNS queries yourself (see [api.InterceptConfig].LocalPorts), since resolvers use a new
// socket for each query.
func JoinPackets(ctx context.Context, client, target net.PacketConn, n *Counters) (err error) {
	if n == nil {
		n = new(Counters)
	}
	var once sync.Once
	end := func(cause error) {
		once.Do(func() {
			err = cause
			client.Close()
			target.Close()
		})
	}
	defer context.AfterFunc(ctx, func() { end(context.Cause(ctx)) })()
	var down sync.WaitGroup
	down.Go(func() { end(copyPackets(client, target, &n.ToClient, &n.Dropped)) })
	end(unlessExpired(copyPackets(target, client, &n.ToTarget, &n.Dropped)))
	down.Wait()
	return err
}

// copyPackets copies one direction until a read fails.
func copyPackets(to, from net.PacketConn, count, dropped *atomic.Uint64) error {
	write := func(b []byte, a netip.AddrPort) (int, error) { return to.WriteTo(b, net.UDPAddrFromAddrPort(a)) }
	switch c := to.(type) { // not by an interface: a type that embeds one of these may have its own WriteTo
	case *api.PacketConn:
		write = c.WriteToUDPAddrPort
	case *net.UDPConn:
		write = c.WriteToUDPAddrPort
	}
	return readPackets(from, func(b []byte, a netip.AddrPort) error {
		if !a.IsValid() {
			dropped.Add(1)
		} else if _, err := write(b, netip.AddrPortFrom(a.Addr().Unmap(), a.Port())); err != nil {
			dropped.Add(1)
		} else {
			count.Add(uint64(len(b))) // a proxy protocol may count its own header too
		}
		return nil
	})
}
