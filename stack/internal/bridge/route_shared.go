package bridge

import (
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
)

// A sharedTable decides which destinations of one IP version can share a route. gVisor's route
// depends on the destination in only two ways: through the first matching entry of the routing
// table, and through the choice of a source address.
type sharedTable struct {
	// entries lists the host's own prefixes, and then the routing table. It is empty if the routing
	// table is longer than maxSharedEntries.
	entries []sharedEntry
	sources int // how many source addresses gVisor can choose from for a routed destination
	isRead  bool
}

type sharedEntry struct {
	prefix   netip.Prefix
	toRouter bool
}

// maxSharedEntries is the longest routing table that is searched for each datagram.
const maxSharedEntries = 32

// generalize replaces a key with the key that all destinations with the same next hop share. If the
// next hop cannot be shared, it leaves the key unchanged.
func (c *RouteCache) generalize(key *RouteKey) {
	to := key.Remote
	if h, ok := key.KernelHop(); ok {
		if h.Via.Len() > 0 && key.Local.IsValid() {
			key.Remote = netip.Addr{}
		}
		return
	}
	if !to.IsGlobalUnicast() || to.Is4In6() {
		return
	}
	t := &c.tables[0]
	if to.Is6() {
		t = &c.tables[1]
	}
	if !t.isRead {
		*t = c.readTable(to.BitLen() / 8)
	}
	i := slices.IndexFunc(t.entries, func(e sharedEntry) bool { return e.prefix.Contains(to) })
	choosesSource := !key.Local.IsValid() && t.sources > 1
	if i >= 0 && t.entries[i].toRouter && !choosesSource {
		key.Remote = netip.Addr{}
		key.entry = int32(to.BitLen()<<16 | i)
	}
}

// readTable builds the table for addresses of length bytes.
func (c *RouteCache) readTable(length int) sharedTable {
	t := sharedTable{isRead: true}
	routes := c.Stack.GetRouteTable()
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
			// The host's own addresses and its broadcast addresses must not match a router's entry.
			t.entries = append(t.entries, sharedEntry{prefix: gv.Prefix(p.AddressWithPrefix)})
		}
	}
	for _, r := range routes {
		if r.Destination.ID().Len() == length {
			t.entries = append(t.entries, sharedEntry{gv.SubnetPrefix(r.Destination), r.Gateway.Len() > 0})
		}
	}
	return t
}
