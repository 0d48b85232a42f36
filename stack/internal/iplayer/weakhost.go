package iplayer

import (
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// Forwarding implements stack.ForwardingNetworkEndpoint for gVisor's route selection only: see
// usesWeakHostModel. To decide whether to forward a packet, gVisor asks its own endpoint.
func (e *wrappedEndpoint4) Forwarding() bool {
	return e.endpoint4.Forwarding() || usesWeakHostModel(e.endpoint4, e.nic)
}

// Forwarding implements stack.ForwardingNetworkEndpoint, as above.
func (e *wrappedEndpoint6) Forwarding() bool {
	return e.endpoint6.Forwarding() || usesWeakHostModel(e.endpoint6, e.nic)
}

// Forwards reports whether an IP endpoint that a [Wrapper] has wrapped forwards packets. Use it instead of the stack's
// NICForwarding, which returns true for every interface that uses the weak host model.
func Forwards(ep stack.NetworkEndpoint) bool {
	switch e := ep.(type) {
	case *wrappedEndpoint4:
		return e.endpoint4.Forwarding()
	case *wrappedEndpoint6:
		return e.endpoint6.Forwarding()
	}
	return false
}

// usesWeakHostModel reports whether an interface may send packets whose source address belongs to another interface, as
// on Linux. This is the weak host model of RFC 1122, section 3.3.4.2, which gVisor applies to routers only. Without it,
// a host with two interfaces and one default route could not respond to remote packets that arrive at the interface
// without that route.
//
// The model does not apply to an interface without an address: gVisor would choose a source address from any other
// interface, even from loopback.
func usesWeakHostModel(ep stack.AddressableEndpoint, nic stack.NetworkInterface) bool {
	return !nic.IsLoopback() && ep.MainAddress() != (tcpip.AddressWithPrefix{})
}
