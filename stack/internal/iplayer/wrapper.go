package iplayer

import (
	"sync"
	"sync/atomic"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv6"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// A Wrapper wraps the IP protocols of one stack, to fix the packets that they send and deliver. The zero value is ready
// for use. A Wrapper must not be copied after first use.
type Wrapper struct {
	// Foreign is true if gVisor runs goroutines of its own. These goroutines may be using an established connection at
	// any time, so [CorrectEstablished] is not called. Set Foreign before the stack has interfaces.
	Foreign bool

	// Layer, if set, wraps each interface: the IP protocols send their packets through its result. Set Layer before the
	// stack has interfaces.
	Layer func(stack.NetworkInterface) stack.NetworkInterface

	// Keeps, if set, is called before a unicast packet goes to a socket, and reports whether this core processes the
	// packet. If it returns false, it has passed the packet to another core.
	Keeps func(Arrival) bool

	paths   pathMTUs
	routes  atomic.Pointer[[]route] // see RoutesChanged; nil while the routes have not changed
	flows   Diverter                // may be nil
	muted   bool
	cookies sentCookies

	echoWatchers sync.Map // from tcpip.Endpoint to EchoWatcher
}

// SetFlows sets the Diverter, which receives TCP segments and ICMP errors before gVisor's TCP does. Call SetFlows before
// the stack has interfaces.
func (d *Wrapper) SetFlows(f Diverter) { d.flows = f }

// Mute(true) drops all IP packets that gVisor's transport protocols send, until Mute(false). Mute takes no lock, so the
// caller must be the goroutine in which gVisor sends.
func (d *Wrapper) Mute(on bool) { d.muted = on }

// Wrap returns a factory for the wrapped version of gVisor's IPv4 or IPv6 protocol. Other protocols stay as they are.
func (d *Wrapper) Wrap(f stack.NetworkProtocolFactory) stack.NetworkProtocolFactory {
	return func(s *stack.Stack) stack.NetworkProtocol {
		out := wrapping{shared: d, stack: s}
		switch p := f(s).(type) {
		case protocol4:
			return &wrappedProtocol4{p, out}
		case protocol6:
			return &wrappedProtocol6{p, out}
		default:
			return p
		}
	}
}

// gVisor detects optional methods of its protocols by type assertions, so a wrapper must have all
// of them.
type (
	protocol interface {
		stack.NetworkProtocol
		stack.MulticastForwardingNetworkProtocol
	}

	protocol4 interface {
		protocol
		stack.RejectIPv4WithHandler
	}

	protocol6 interface {
		protocol
		stack.RejectIPv6WithHandler
	}

	endpoint interface {
		stack.NetworkEndpoint
		stack.AddressableEndpoint
		stack.GroupAddressableEndpoint
		stack.ForwardingNetworkEndpoint
		stack.MulticastForwardingNetworkEndpoint
		stack.LinkResolvableNetworkEndpoint
	}

	endpoint4 interface {
		endpoint
		ipv4.IGMPEndpoint
	}

	endpoint6 interface {
		endpoint
		ipv6.MLDEndpoint
		ipv6.NDPEndpoint
		stack.NDPEndpoint
		stack.DuplicateAddressDetector
		stack.LinkAddressResolver
	}
)

type wrappedProtocol4 struct {
	protocol4
	wrapping
}

// NewEndpoint implements stack.NetworkProtocol.
func (p *wrappedProtocol4) NewEndpoint(nic stack.NetworkInterface, t stack.TransportDispatcher) stack.NetworkEndpoint {
	out, t := p.forInterface(nic, t, header.IPv4MinimumMTU)
	ep := p.protocol4.NewEndpoint(out.layered(), t)
	if all, ok := ep.(endpoint4); ok {
		e := &wrappedEndpoint4{all, out, transitInput{}}
		e.transitInput.init(all, t)
		return e
	}
	return ep
}

type wrappedProtocol6 struct {
	protocol6
	wrapping
}

// NewEndpoint implements stack.NetworkProtocol.
func (p *wrappedProtocol6) NewEndpoint(nic stack.NetworkInterface, t stack.TransportDispatcher) stack.NetworkEndpoint {
	out, t := p.forInterface(nic, t, header.IPv6MinimumMTU)
	ep := p.protocol6.NewEndpoint(out.layered(), t)
	if all, ok := ep.(endpoint6); ok {
		e := &wrappedEndpoint6{all, out, transitInput{}}
		e.transitInput.init(all, t)
		return e
	}
	return ep
}

// wrapping is what the wrappers of a protocol and of its endpoints have in common.
type wrapping struct {
	shared *Wrapper
	stack  *stack.Stack
	nic    *ipInterface
}

// forInterface returns a copy of o for one interface, and the dispatcher to which the protocol must deliver received
// packets. minMTU is the protocol's minimum MTU in bytes.
func (o wrapping) forInterface(nic stack.NetworkInterface, t stack.TransportDispatcher, minMTU uint32) (wrapping, stack.TransportDispatcher) {
	o.nic = &ipInterface{NetworkInterface: nic, shared: o.shared, paths: &o.shared.paths, stack: o.stack, minMTU: minMTU}
	if all, ok := t.(stack.TransportDispatcherWithDefaultHandlerResult); ok {
		t = &transportDispatcher{all, o.shared, o.stack, nic.ID(), nic.IsLoopback(), nil}
	}
	return o, t
}

// layered returns the interface through which gVisor's protocol sends: see Wrapper.Layer.
func (o wrapping) layered() stack.NetworkInterface {
	if o.shared.Layer == nil {
		return o.nic
	}
	return o.shared.Layer(o.nic)
}

type wrappedEndpoint4 struct {
	endpoint4
	wrapping
	transitInput
}

type wrappedEndpoint6 struct {
	endpoint6
	wrapping
	transitInput
}

// WritePacket implements stack.NetworkEndpoint. It drops the packet while the Wrapper is muted.
func (e *wrappedEndpoint4) WritePacket(r *stack.Route, p stack.NetworkHeaderParams, pkt *stack.PacketBuffer) tcpip.Error {
	return e.writeUnlessMuted(e.endpoint4, r, p, pkt)
}

// WritePacket implements stack.NetworkEndpoint, as above.
func (e *wrappedEndpoint6) WritePacket(r *stack.Route, p stack.NetworkHeaderParams, pkt *stack.PacketBuffer) tcpip.Error {
	if p.Protocol == header.ICMPv6ProtocolNumber {
		fillMTU(e.stack, pkt)
	}
	return e.writeUnlessMuted(e.endpoint6, r, p, pkt)
}

func (o wrapping) writeUnlessMuted(e endpoint, r *stack.Route, p stack.NetworkHeaderParams, pkt *stack.PacketBuffer) tcpip.Error {
	if o.shared.muted {
		return &tcpip.ErrAborted{} // so it does not count as sent
	}
	if p.Protocol == header.TCPProtocolNumber {
		o.recordCookie(r, pkt)
	}
	return e.WritePacket(r, p, pkt)
}

// An ipInterface is an interface as an IP protocol sees it. Every packet that the protocol routes passes through it,
// after the packet filters. It reroutes and fragments the packet if necessary.
type ipInterface struct {
	stack.NetworkInterface
	shared   *Wrapper
	paths    *pathMTUs
	stack    *stack.Stack
	minMTU   uint32        // the protocol's minimum MTU, which applies even if the device's MTU is smaller
	mtuLimit atomic.Uint32 // in bytes, or 0 for no limit; see LimitMTU
}

// ipInterfaceOf returns the ipInterface below the endpoint of an IP protocol, or nil if [Wrapper] has not wrapped it.
func ipInterfaceOf(ep stack.NetworkEndpoint) *ipInterface {
	switch e := ep.(type) {
	case *wrappedEndpoint4:
		return e.nic
	case *wrappedEndpoint6:
		return e.nic
	}
	return nil
}

// LimitMTU lowers the MTU of an interface for one IP protocol. ep is that protocol's endpoint on the interface. mtu is
// in bytes of an IP packet, and 0 removes the limit. Any goroutine may call LimitMTU.
func LimitMTU(ep stack.NetworkEndpoint, mtu int) {
	if i := ipInterfaceOf(ep); i != nil {
		i.mtuLimit.Store(uint32(mtu))
	}
}

// MTU implements stack.NetworkInterface.
func (i *ipInterface) MTU() uint32 {
	mtu := max(i.NetworkInterface.MTU(), i.minMTU)
	if limit := i.mtuLimit.Load(); limit != 0 {
		mtu = min(mtu, limit)
	}
	return mtu
}

// WritePacket implements stack.NetworkInterface.
func (i *ipInterface) WritePacket(r *stack.Route, pkt *stack.PacketBuffer) tcpip.Error {
	if i.shared.isOutdated(r) && !i.IsLoopback() {
		return i.reroute(r, pkt)
	}
	return i.write(r, pkt)
}
