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

// Forwards reports whether an endpoint made through [Wrapper] forwards packets. The stack's
// NICForwarding would return true for every interface with the weak host model.
func Forwards(ep stack.NetworkEndpoint) bool {
	switch e := ep.(type) {
	case *wrappedEndpoint4:
		return e.endpoint4.Forwarding()
	case *wrappedEndpoint6:
		return e.endpoint6.Forwarding()
	}
	return false
}

// usesWeakHostModel reports whether packets with the address of another interface may leave by this
// one, as on Linux: the weak host model of RFC 1122, section 3.3.4.2. Without it, a host with two
// interfaces and one default route could not answer remote packets that arrive at the other
// interface. gVisor has this model for routers only.
//
// It does not apply to an interface without an address: gVisor would choose an address of any other
// interface, even of loopback.
func usesWeakHostModel(ep stack.AddressableEndpoint, nic stack.NetworkInterface) bool {
	return !nic.IsLoopback() && ep.MainAddress() != (tcpip.AddressWithPrefix{})
}
