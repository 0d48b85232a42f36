package iplayer

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// A connected endpoint of gVisor keeps the route that it found when it connected. So once the
// routes have changed, each packet's route is compared with the table.
//
// Upstream cause (stack/route.go): The Route of a connected endpoint keeps its next hop, and
// SetRouteTable does not invalidate any route. Proposed fix: Give the table a generation number,
// and look the route up again when that number has changed.

// A route is an entry of gVisor's route table, in a form that is quick to search.
type route struct {
	to  netip.Prefix
	via tcpip.Address
	nic tcpip.NICID
}

// RoutesChanged makes the packets of open connections follow a new route table. table is in the
// order in which gVisor searches it. Any goroutine may call RoutesChanged.
func (d *Wrapper) RoutesChanged(table []tcpip.Route) {
	routes := make([]route, len(table))
	for k, r := range table {
		routes[k] = route{gv.SubnetPrefix(r.Destination), r.Gateway, r.NIC}
	}
	d.routes.Store(&routes)
}

// isOutdated reports whether the current table may give r's destination and interface another next
// hop than r has.
func (d *Wrapper) isOutdated(r *stack.Route) bool {
	routes := d.routes.Load()
	if routes == nil {
		return false
	}
	to, nic := gv.ExactIP(r.RemoteAddress()), r.OutgoingNIC()
	for k := range *routes {
		if e := &(*routes)[k]; e.nic == nic && e.to.Contains(to) {
			return e.via != r.NextHop()
		}
	}
	return true
}

// reroute sends a packet to the next hop that the table has now. The packet has its IP header
// already, so the source address of the new route does not matter. If the table has no route, the
// packet takes the old route.
func (i *ipInterface) reroute(old *stack.Route, pkt *stack.PacketBuffer) tcpip.Error {
	r, err := i.stack.FindRoute(i.ID(), tcpip.Address{}, old.RemoteAddress(), old.NetProto(), false)
	if err != nil {
		return i.write(old, pkt, 0)
	}
	defer r.Release()
	out := i
	if r.OutgoingNIC() != i.ID() { // rare, and GetNetworkEndpoint locks out all other users of the stack
		ep, _ := i.stack.GetNetworkEndpoint(r.OutgoingNIC(), r.NetProto())
		e := wrapperOf(ep)
		if e == nil { // the interface was removed meanwhile
			return i.write(old, pkt, 0)
		}
		out = e.nic
	}
	if out.IsLoopback() || (out == i && r.NextHop() == old.NextHop()) {
		return i.write(old, pkt, 0) // the old route may still have the MAC address of a neighbor that is not resolved
	}
	return out.write(r, pkt, 0)
}
