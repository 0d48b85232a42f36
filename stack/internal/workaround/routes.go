package workaround

import (
	"cmp"
	"slices"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// SetRouteTable has the same effect as st.SetRouteTable, which takes quadratic time
// (docs/internals/upstream.md, "Setting the route table takes quadratic time"). It sorts the routes
// once, and replaces gVisor's list. Any goroutine may call it. If the linked gVisor has other
// fields, it calls st.SetRouteTable.
func SetRouteTable(st *stack.Stack, table []tcpip.Route) {
	if errRouteLayout != nil {
		st.SetRouteTable(table)
		return
	}
	routes := slices.Clone(table)
	slices.SortStableFunc(routes, func(a, b tcpip.Route) int {
		return cmp.Compare(b.Destination.Prefix(), a.Destination.Prefix()) // the longest first
	})
	var list tcpip.RouteList
	for i := range routes {
		list.PushBack(&routes[i])
	}

	mu := routeMu.of(st)
	mu.Lock()
	defer mu.Unlock()
	*routeTable.of(st) = list
}
