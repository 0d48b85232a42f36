package bridge

import (
	"unique"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// A Hop takes the place of an entry of gVisor's route table, on a host that asks the kernel for the
// route to each peer.
type Hop struct {
	NIC tcpip.NICID
	Via tcpip.Address // empty if the peer is on the link
	MTU uint32        // in bytes of an IP packet, or zero for the interface's MTU
}

// Through returns the key of the route that leads through a hop, regardless of gVisor's table.
func (k RouteKey) Through(h Hop) RouteKey {
	k.hop = unique.Make(h)
	return k
}

// Hop returns the argument of Through, or false if gVisor's table decides the route.
func (k RouteKey) Hop() (Hop, bool) {
	if k.hop == (unique.Handle[Hop]{}) {
		return Hop{}, false
	}
	return k.hop.Value(), true
}

// FindRoute returns a new route for the key, which the caller releases. Only the goroutine that may
// write to gVisor may call it.
func (k RouteKey) FindRoute(st *stack.Stack) (*stack.Route, tcpip.Error) {
	if h, ok := k.Hop(); ok {
		// gVisor creates routes only from its table, which it searches linearly. A route does not refer
		// to its entry, so the entry is in the table only for this search.
		entry := tcpip.Route{Destination: k.Remote.WithPrefix().Subnet(), Gateway: h.Via, NIC: h.NIC, MTU: h.MTU}
		st.AddRoute(entry)
		defer st.RemoveRoutes(func(r tcpip.Route) bool { return r.Destination == entry.Destination })
	}
	return st.FindRoute(k.NIC, k.Local, k.Remote, gv.ProtocolOf(k.Remote), false)
}
