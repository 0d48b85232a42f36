package iplayer

import (
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// An EchoWatcher receives the ICMP errors about the echo requests of one ICMP endpoint, each with the sequence number of
// its request. gVisor drops these errors (docs/upstream.md, "ICMP errors do not reach ICMP sockets").
type EchoWatcher func(kind stack.TransportErrorKind, seq uint16)

// WatchEchoes sets the watcher of an ICMP endpoint, or removes the watcher if w is nil. The watcher must not block. Any
// goroutine may call WatchEchoes.
func (d *Wrapper) WatchEchoes(ep tcpip.Endpoint, w EchoWatcher) {
	if w == nil {
		d.echoWatchers.Delete(ep)
	} else {
		d.echoWatchers.Store(ep, w)
	}
}

// reportEchoError calls the watcher of the endpoint that has sent the quoted packet, if that is an echo request.
func (d *transportDispatcher) reportEchoError(local, remote tcpip.Address, network tcpip.NetworkProtocolNumber, transport tcpip.TransportProtocolNumber, e stack.TransportError, pkt *stack.PacketBuffer) {
	quoted, ok := pkt.Data().PullUp(quotedLen)
	echo := header.ICMPv4(quoted) // both versions have the same fields
	isRequest := ok && (transport == header.ICMPv4ProtocolNumber && echo.Type() == header.ICMPv4Echo ||
		transport == header.ICMPv6ProtocolNumber && header.ICMPv6(quoted).Type() == header.ICMPv6EchoRequest)
	if !isRequest {
		return
	}
	ep := d.stack.FindTransportEndpoint(network, transport, stack.TransportEndpointID{LocalPort: echo.Ident(), LocalAddress: local, RemoteAddress: remote}, d.nic)
	if w, ok := d.shared.echoWatchers.Load(ep); ok {
		w.(EchoWatcher)(e.Kind(), echo.Sequence())
	}
}
