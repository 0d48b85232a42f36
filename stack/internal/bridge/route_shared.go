package bridge

import (
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
)

// A sharedTable has what decides whether destinations of one IP version can share a route. gVisor's route depends on the
// destination in two ways only: by the first entry of the routing table that contains it, and by the choice of a source.
type sharedTable struct {
	entries []sharedEntry // the host's own prefixes, then the routing table; none if that is too long
	sources int           // addresses that gVisor may choose for a destination behind a router
	isRead  bool
}

type sharedEntry struct {
	prefix   netip.Prefix
	toRouter bool
}

// maxSharedEntries is the longest routing table that is searched for each datagram.
const maxSharedEntries = 32

// sharedKey returns the key that is common to all destinations with the same route, or key itself.
func (c *RouteCache) sharedKey(key RouteKey) RouteKey {
	to, t := gv.ExactIP(key.Remote), &c.tables[0]
	if to.Is6() {
		t = &c.tables[1]
	}
	if !t.isRead {
		*t = c.readTable(key.Remote.Len())
	}
	i := slices.IndexFunc(t.entries, func(e sharedEntry) bool { return e.prefix.Contains(to) })
	if i < 0 || !t.entries[i].toRouter || key.Local.Len() == 0 && t.sources > 1 || !iplayer.IsRoutable(key.Remote) {
		return key
	}
	return RouteKey{NIC: key.NIC, Local: key.Local, entry: key.Remote.Len()<<16 | i}
}

// readTable returns the table for addresses of that length.
func (c *RouteCache) readTable(length int) sharedTable {
	t, routes := sharedTable{isRead: true}, c.Stack.GetRouteTable()
	if len(routes) > maxSharedEntries {
		return t
	}
	for _, addrs := range c.Stack.AllAddresses() {
		for _, p := range addrs {
			a := p.AddressWithPrefix.Address
			if a.Len() != length || !iplayer.IsRoutable(a) {
				continue
			}
			t.sources++
			// This keeps the host's own addresses, and its broadcast addresses, from a router.
			t.entries = append(t.entries, sharedEntry{prefix: netip.PrefixFrom(gv.ExactIP(a), p.AddressWithPrefix.PrefixLen)})
		}
	}
	for _, r := range routes {
		if id := r.Destination.ID(); id.Len() == length {
			t.entries = append(t.entries, sharedEntry{netip.PrefixFrom(gv.ExactIP(id), r.Destination.Prefix()), r.Gateway.Len() > 0})
		}
	}
	return t
}
