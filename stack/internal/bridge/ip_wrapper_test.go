package bridge

import (
	"math/rand"
	"net/netip"
	"reflect"
	"slices"
	"testing"

	"github.com/ringtail-net/ringtail/hal/loopback"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/network/arp"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv6"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"
)

// wrappedStack is a stack whose packets stay in its bridge.
type wrappedStack struct {
	st     *stack.Stack
	bridge *Bridge
	route  *stack.Route
	ep     stack.NetworkEndpoint
}

func newWrappedStack(t *testing.T, w *IPWrapper, from, to string) wrappedStack {
	t.Helper()
	br, _ := bridges(t, loopback.Config{})
	st := stack.New(stack.Options{
		NetworkProtocols:   []stack.NetworkProtocolFactory{w.Wrap(ipv4.NewProtocol), w.Wrap(ipv6.NewProtocol), arp.NewProtocol},
		TransportProtocols: []stack.TransportProtocolFactory{udp.NewProtocol},
		RandSource:         rand.NewSource(1), SecureRNG: rand.New(rand.NewSource(1)), // for the IDs of packets
	})
	t.Cleanup(func() { br.Discard(); st.Destroy() })
	if err := st.CreateNIC(1, br); err != nil {
		t.Fatal(err)
	}
	local, remote := addressOf(netip.MustParseAddr(from)), addressOf(netip.MustParseAddr(to))
	network := ipv4.ProtocolNumber
	if local.Len() == 16 {
		network = ipv6.ProtocolNumber
	}
	if err := st.AddProtocolAddress(1, tcpip.ProtocolAddress{Protocol: network, AddressWithPrefix: local.WithPrefix()}, stack.AddressProperties{}); err != nil {
		t.Fatal(err)
	}
	if err := st.AddStaticNeighbor(1, network, remote, "\x02\x00\x00\x00\x00\x02"); err != nil {
		t.Fatal(err)
	}
	st.SetRouteTable([]tcpip.Route{{Destination: remote.WithPrefix().Subnet(), NIC: 1}})
	r, err := st.FindRoute(1, local, remote, network, false)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(r.Release)
	ep, err := st.GetNetworkEndpoint(1, network)
	if err != nil {
		t.Fatal(err)
	}
	return wrappedStack{st, br, r, ep}
}

// gVisor detects optional methods of its protocols by type assertions, so the wrappers must have
// all of them.
func TestWrapperHidesNoMethod(t *testing.T) {
	unasked := []string{ // called only by gVisor's own packages, on the concrete type
		"SetDeprecated", "OnReassemblyTimeout", "DefaultTTL", "SetDefaultTTL", "StateFields", "StateLoad", "StateSave", "StateTypeName",
	}
	o := newWrappedStack(t, new(IPWrapper), "10.0.0.1", "10.0.0.2")
	ep4, err4 := o.st.GetNetworkEndpoint(1, ipv4.ProtocolNumber)
	ep6, err6 := o.st.GetNetworkEndpoint(1, ipv6.ProtocolNumber)
	if err4 != nil || err6 != nil {
		t.Fatal(err4, err6)
	}
	p4, p6 := o.st.NetworkProtocolInstance(ipv4.ProtocolNumber), o.st.NetworkProtocolInstance(ipv6.ProtocolNumber)
	for outer, inner := range map[any]any{
		ep4: ep4.(*wrappedEndpoint4).endpoint4, ep6: ep6.(*wrappedEndpoint6).endpoint6, p4: p4.(*wrappedProtocol4).protocol4, p6: p6.(*wrappedProtocol6).protocol6,
	} {
		have := reflect.TypeOf(outer)
		for m := range reflect.TypeOf(inner).Methods() {
			if _, ok := have.MethodByName(m.Name); !ok && !slices.Contains(unasked, m.Name) {
				t.Errorf("%T hides %T's method %s", outer, inner, m.Name)
			}
		}
	}
}
