package iplayer

import (
	"reflect"
	"slices"
	"testing"

	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv6"
)

// gVisor detects optional methods of its protocols by type assertions, so the wrappers must have
// all of them.
func TestWrapperHidesNoMethod(t *testing.T) {
	unasked := []string{ // called only by gVisor's own packages, on the concrete type
		"SetDeprecated", "OnReassemblyTimeout", "DefaultTTL", "SetDefaultTTL", "StateFields", "StateLoad", "StateSave", "StateTypeName",
		"StateAfterLoad", "Restore", // for a stack that was loaded from a checkpoint, which a host's stack never is
	}
	st, _ := newStack(t, new(Wrapper))
	ep4, err4 := st.GetNetworkEndpoint(1, ipv4.ProtocolNumber)
	ep6, err6 := st.GetNetworkEndpoint(1, ipv6.ProtocolNumber)
	if err4 != nil || err6 != nil {
		t.Fatal(err4, err6)
	}
	p4, p6 := st.NetworkProtocolInstance(ipv4.ProtocolNumber), st.NetworkProtocolInstance(ipv6.ProtocolNumber)
	for outer, inner := range map[any]any{
		ep4: ep4.(*wrappedEndpoint4).endpoint, ep6: ep6.(*wrappedEndpoint6).endpoint, p4: p4.(*wrappedProtocol4).protocol4, p6: p6.(*wrappedProtocol6).protocol6,
	} {
		have := reflect.TypeOf(outer)
		for m := range reflect.TypeOf(inner).Methods() {
			if _, ok := have.MethodByName(m.Name); !ok && !slices.Contains(unasked, m.Name) {
				t.Errorf("%T hides %T's method %s", outer, inner, m.Name)
			}
		}
	}
}
