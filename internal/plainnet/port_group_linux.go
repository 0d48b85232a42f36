package plainnet

import (
	"cmp"
	"net"
	"net/netip"
	"slices"
	"sync"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/internal/contract/optiontable"
)

// Each member of a UDP port has multicast groups of its own. The port's first socket is in all of them,
// and leaves a group when the last member does. The lock of the table of ports orders joins and leaves.

// memberGroups are the multicast groups of a member. The methods are safe for concurrent use.
type memberGroups struct {
	mu     sync.Mutex
	joined []netip.Addr // with the interface as the zone, if the program has chosen one
	filter optiontable.GroupFilter
}

// sameGroupAs returns a function that recognizes a group. No zone matches every interface.
func sameGroupAs(a netip.Addr) func(netip.Addr) bool {
	return func(b netip.Addr) bool {
		return a.As16() == b.As16() && (a.Zone() == b.Zone() || a.Zone() == "" || b.Zone() == "")
	}
}

func (g *memberGroups) add(group netip.Addr) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if !slices.Contains(g.joined, group) {
		g.joined = append(g.joined, group)
	}
}

// remove returns the groups that it has removed.
func (g *memberGroups) remove(matches func(netip.Addr) bool) (removed []netip.Addr) {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, group := range g.joined {
		if matches(group) {
			removed = append(removed, group)
		}
	}
	g.joined = slices.DeleteFunc(g.joined, matches)
	return removed
}

func (g *memberGroups) has(group netip.Addr) bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return slices.ContainsFunc(g.joined, sameGroupAs(group))
}

func (g *memberGroups) setAll(o optiontable.MulticastAll) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.filter.Set(o)
}

// filtersOut reports whether MulticastAll keeps the datagrams of a group from the member.
func (g *memberGroups) filtersOut(group netip.Addr) bool {
	g.mu.Lock()
	filter := g.filter
	g.mu.Unlock()
	return filter.NeedsMembership(group) && !g.has(group.WithZone("")) // the stack names interfaces differently
}

// splitGroupFilter separates the options of a new member from those for the port's sockets.
func splitGroupFilter(options []api.Option) (forPort []api.Option, filter optiontable.GroupFilter) {
	for _, o := range options {
		if all, ok := o.(optiontable.MulticastAll); ok {
			filter.Set(all)
		} else {
			forPort = append(forPort, o)
		}
	}
	return forPort, filter
}

func (c *sharedPacketConn) JoinGroup(group netip.Addr) error {
	c.port.table.mu.Lock()
	defer c.port.table.mu.Unlock()
	if c.closed.Load() {
		return net.ErrClosed
	}
	err := unlessJoined(c.first.JoinGroup(group))
	if err == nil {
		c.groups.add(group)
	}
	return err
}

func (c *sharedPacketConn) LeaveGroup(group netip.Addr) error {
	c.port.table.mu.Lock()
	defer c.port.table.mu.Unlock()
	if c.groups.remove(sameGroupAs(group)) == nil {
		return syscall.EADDRNOTAVAIL
	}
	return c.port.releaseGroups([]netip.Addr{group})
}

// releaseGroups leaves those of the groups that no member has. The caller holds the lock of the table.
func (p *port) releaseGroups(groups []netip.Addr) (err error) {
	for _, group := range groups {
		if !slices.ContainsFunc(*p.members.Load(), func(m *member) bool { return m.groups.has(group) }) {
			err = cmp.Or(err, p.host.(*hostPacketConn).LeaveGroup(group))
		}
	}
	return err
}
