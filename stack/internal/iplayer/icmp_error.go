package iplayer

import (
	"syscall"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport"
)

// An icmpMeaning is how Linux reports an ICMP error to a socket.
type icmpMeaning struct {
	errno syscall.Errno
	// hard is true if the error is not transient (RFC 1122, section 3.2.2.1). A connected UDP
	// socket reports only hard errors.
	hard bool
}

// unreachable4 has the meanings of the codes of ICMPv4's "destination unreachable".
var unreachable4 = [...]icmpMeaning{
	header.ICMPv4NetUnreachable:            {syscall.ENETUNREACH, false},
	header.ICMPv4HostUnreachable:           {syscall.EHOSTUNREACH, false},
	header.ICMPv4ProtoUnreachable:          {syscall.ENOPROTOOPT, true},
	header.ICMPv4PortUnreachable:           {syscall.ECONNREFUSED, true},
	header.ICMPv4FragmentationNeeded:       {syscall.EMSGSIZE, false},
	header.ICMPv4SourceRouteFailed:         {syscall.EOPNOTSUPP, false},
	header.ICMPv4DestinationNetworkUnknown: {syscall.ENETUNREACH, true},
	header.ICMPv4DestinationHostUnknown:    {syscall.EHOSTDOWN, true},
	header.ICMPv4SourceHostIsolated:        {syscall.ENETUNREACH, true}, // ENONET is not portable
	header.ICMPv4NetProhibited:             {syscall.ENETUNREACH, true},
	header.ICMPv4HostProhibited:            {syscall.EHOSTUNREACH, true},
	header.ICMPv4NetUnreachableForTos:      {syscall.ENETUNREACH, false},
	header.ICMPv4HostUnreachableForTos:     {syscall.EHOSTUNREACH, false},
	header.ICMPv4AdminProhibited:           {syscall.EHOSTUNREACH, true},
	header.ICMPv4HostPrecedenceViolation:   {syscall.EHOSTUNREACH, true},
	header.ICMPv4PrecedenceCutInEffect:     {syscall.EHOSTUNREACH, true},
}

// unreachable6 has the meanings of the codes of ICMPv6's "destination unreachable".
var unreachable6 = [...]icmpMeaning{
	header.ICMPv6NetworkUnreachable: {syscall.ENETUNREACH, false},
	header.ICMPv6Prohibited:         {syscall.EACCES, true},
	header.ICMPv6BeyondScope:        {syscall.EHOSTUNREACH, false},
	header.ICMPv6AddressUnreachable: {syscall.EHOSTUNREACH, false},
	header.ICMPv6PortUnreachable:    {syscall.ECONNREFUSED, true},
	header.ICMPv6Policy:             {syscall.EACCES, true},
	header.ICMPv6RejectRoute:        {syscall.EACCES, true},
}

// meaningOf returns the meaning of the ICMP error in pkt. If pkt has no ICMP header, gVisor has
// generated the error because a neighbor could not be resolved.
func meaningOf(pkt *stack.PacketBuffer) icmpMeaning {
	h := pkt.TransportHeader().Slice()
	if len(h) < header.ICMPv4MinimumSize {
		return icmpMeaning{syscall.EHOSTUNREACH, false}
	}
	if pkt.NetworkProtocolNumber == header.IPv4ProtocolNumber {
		icmp := header.ICMPv4(h)
		switch {
		case icmp.Type() == header.ICMPv4TimeExceeded:
			return icmpMeaning{syscall.EHOSTUNREACH, false}
		case icmp.Type() == header.ICMPv4DstUnreachable && int(icmp.Code()) < len(unreachable4):
			return unreachable4[icmp.Code()]
		}
		return icmpMeaning{syscall.EPROTO, true}
	}
	icmp := header.ICMPv6(h)
	switch {
	case icmp.Type() == header.ICMPv6TimeExceeded:
		return icmpMeaning{syscall.EHOSTUNREACH, false}
	case icmp.Type() == header.ICMPv6PacketTooBig:
		return icmpMeaning{syscall.EMSGSIZE, false}
	case icmp.Type() == header.ICMPv6DstUnreachable && int(icmp.Code()) < len(unreachable6):
		return unreachable6[icmp.Code()]
	}
	return icmpMeaning{syscall.EPROTO, true}
}

// DeliverRawPacket implements stack.TransportDispatcher. The IP layer calls it for every packet, so
// it is the only place that sees the ICMP errors which gVisor counts and then ignores.
//
// Upstream cause (network/ipv4/icmp.go, network/ipv6/icmp.go): handleICMP only counts these
// messages. Proposed fix: Pass them to handleControl, with kinds for EACCES and EPROTO.
func (d *transportDispatcher) DeliverRawPacket(protocol tcpip.TransportProtocolNumber, pkt *stack.PacketBuffer) {
	d.TransportDispatcherWithDefaultHandlerResult.DeliverRawPacket(protocol, pkt)
	switch {
	case protocol == header.ICMPv4ProtocolNumber && isIgnoredError4(pkt):
		d.deliverIgnoredError(pkt)
	case protocol == header.ICMPv6ProtocolNumber && isIgnoredError6(pkt):
		d.deliverIgnoredError(pkt)
	}
}

// isIgnoredError4 reports whether pkt is a valid ICMPv4 error that Linux passes to sockets, and
// gVisor does not.
func isIgnoredError4(pkt *stack.PacketBuffer) bool {
	icmp := header.ICMPv4(pkt.TransportHeader().Slice())
	if pkt.NetworkProtocolNumber != header.IPv4ProtocolNumber || len(icmp) < header.ICMPv4MinimumSize {
		return false
	}
	expiredInTransit := icmp.Type() == header.ICMPv4TimeExceeded && icmp.Code() == header.ICMPv4TTLExceeded
	if !expiredInTransit && icmp.Type() != header.ICMPv4ParamProblem {
		return false
	}
	return checksum.Checksum(icmp, pkt.Data().Checksum()) == 0xffff
}

// isIgnoredError6 is like isIgnoredError4, for ICMPv6.
func isIgnoredError6(pkt *stack.PacketBuffer) bool {
	icmp := header.ICMPv6(pkt.TransportHeader().Slice())
	if pkt.NetworkProtocolNumber != header.IPv6ProtocolNumber || len(icmp) < header.ICMPv6MinimumSize {
		return false
	}
	switch icmp.Type() {
	case header.ICMPv6TimeExceeded, header.ICMPv6ParamProblem:
	case header.ICMPv6DstUnreachable:
		if icmp.Code() == header.ICMPv6NetworkUnreachable || icmp.Code() == header.ICMPv6PortUnreachable {
			return false
		}
	default:
		return false
	}
	ip := pkt.Network()
	return icmp.Checksum() == header.ICMPv6Checksum(header.ICMPv6ChecksumParams{
		Header:      icmp,
		Src:         ip.SourceAddress(),
		Dst:         ip.DestinationAddress(),
		PayloadCsum: pkt.Data().Checksum(),
		PayloadLen:  pkt.Data().Size(),
	})
}

// deliverIgnoredError passes an ICMP error to the socket that has sent the quoted packet. The IP
// layer has not yet checked that the error is addressed to this host. But the error must be
// addressed to the quoted source, and it has an effect only if a socket is connected from there.
func (d *transportDispatcher) deliverIgnoredError(pkt *stack.PacketBuffer) {
	quote := pkt.Clone() // the IP layer still needs the whole packet
	defer quote.DecRef()
	ip, ok := consumeQuotedHeader(quote)
	if !ok || ip.SourceAddress() != pkt.Network().DestinationAddress() {
		return
	}
	// gVisor has no kind for these errors, so its TCP reports all of them as EHOSTUNREACH.
	e := errorOfKind{kind: stack.DestinationHostUnreachableTransportError}
	d.DeliverTransportError(ip.SourceAddress(), ip.DestinationAddress(), pkt.NetworkProtocolNumber, ip.TransportProtocol(), e, quote)
}

// consumeQuotedHeader removes the quoted IP header from the payload of an ICMP error, and returns
// it. It returns false if the header is truncated, or if no transport header follows it.
func consumeQuotedHeader(pkt *stack.PacketBuffer) (header.Network, bool) {
	if pkt.NetworkProtocolNumber == header.IPv6ProtocolNumber {
		h, ok := pkt.Data().Consume(header.IPv6MinimumSize)
		return header.IPv6(h), ok
	}
	h, ok := pkt.Data().PullUp(header.IPv4MinimumSize)
	if !ok {
		return nil, false
	}
	ip := header.IPv4(h)
	if ip.HeaderLength() < header.IPv4MinimumSize || ip.FragmentOffset() != 0 {
		return nil, false
	}
	h, ok = pkt.Data().Consume(int(ip.HeaderLength()))
	return header.IPv4(h), ok
}

// An errorOfKind is a stack.TransportError of which only the kind matters.
type errorOfKind struct{ kind stack.TransportErrorKind }

func (e errorOfKind) Kind() stack.TransportErrorKind { return e.kind }
func (errorOfKind) Origin() tcpip.SockErrOrigin      { return tcpip.SockExtErrorOriginNone }
func (errorOfKind) Type() uint8                      { return 0 }
func (errorOfKind) Code() uint8                      { return 0 }
func (errorOfKind) Info() uint32                     { return 0 }

// failDatagramSocket makes the next read or write of a UDP endpoint fail with err, if the endpoint
// is connected. gVisor does so only for "port unreachable", so that error wakes the socket, and err
// then replaces it.
//
// Upstream cause (transport/udp/endpoint.go): HandleError handles only "port unreachable". Proposed
// fix: Handle the errors that Linux treats as fatal.
func failDatagramSocket(at stack.TransportEndpoint, err tcpip.Error, pkt *stack.PacketBuffer) {
	ep, ok := at.(tcpip.Endpoint)
	if !ok || transport.DatagramEndpointState(ep.State()) != transport.DatagramEndpointStateConnected {
		return
	}
	at.HandleError(errorOfKind{kind: stack.DestinationPortUnreachableTransportError}, pkt)
	ep.SocketOptions().SetLastError(err)
}
