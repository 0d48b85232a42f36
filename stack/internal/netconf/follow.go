package netconf

import (
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// Only the first core checks addresses for duplicates, runs DHCP and SLAAC, and probes routers. The others follow it.

// State is the configuration that the first core has at one time. It is never changed.
type State struct {
	interfaces []interfaceAddresses
	routes     []tcpip.Route
}

type interfaceAddresses struct {
	addrs     []autoAddr // all that are usable, however the core has got them
	onLink    []netip.Prefix
	mtu, mtu6 int
}

// shareAddresses gives the other cores the present configuration, if this core is the first of several.
func (m *Manager) shareAddresses() {
	if len(m.shared.neighbors) == 1 || m.follower {
		return
	}
	all := &State{routes: m.table}
	for _, i := range m.interfaces {
		a := interfaceAddresses{onLink: i.onLink(), mtu: int(i.bridge.MTU()), mtu6: i.ra.mtu}
		own := i.configured()
		if l := i.lease(); l != nil {
			own = append(own, l.Addr)
		}
		for _, p := range own {
			if m.hasAddress(p.Addr()) {
				a.addrs = append(a.addrs, autoAddr{Prefix: p, usable: true})
			}
		}
		for _, auto := range i.auto {
			if auto.usable {
				a.addrs = append(a.addrs, auto)
			}
		}
		all.interfaces = append(all.interfaces, a)
	}
	m.events.Share(all)
}

// Follow adopts the configuration of the first core. The caller must call Apply next.
func (m *Manager) Follow(all *State) {
	m.followed = all
	m.events.DropRoutes() // a cached route would keep an address in gVisor
	for n, i := range m.interfaces {
		now := all.interfaces[n]
		for _, a := range i.auto {
			if !slices.ContainsFunc(now.addrs, func(b autoAddr) bool { return a.Prefix == b.Prefix }) {
				m.st.RemoveAddress(i.id, gv.Address(a.Addr()))
			}
		}
		for _, a := range now.addrs {
			lifetimes := stack.AddressLifetimes{Deprecated: a.deprecated}
			if m.st.AddProtocolAddress(i.id, gv.ProtocolAddress(a.Prefix), stack.AddressProperties{Lifetimes: lifetimes}) != nil {
				m.st.SetAddressLifetimes(i.id, gv.Address(a.Addr()), lifetimes) // it has the address already
			}
		}
		i.auto, i.followedOnLink, i.mtu = slices.Clone(now.addrs), now.onLink, now.mtu
		i.updateMTU(now.mtu)
		i.limitMTU6(now.mtu6)
	}
}

// shared is what the Managers of a host's cores have in common. It does not change after the last of them is created.
type shared struct {
	neighbors []*neighbors    // the table of each core
	ready     <-chan struct{} // of the first core
	quiet     bool            // see startQuietly
}

// onlyOthersKnow reports whether another core has asked for a neighbour's MAC address, and this one has not.
func (m *Manager) onlyOthersKnow(k Neighbor) bool {
	tables := m.shared.neighbors
	return len(tables) > 1 && !m.neighbors.isKnown(k) && slices.ContainsFunc(tables, func(n *neighbors) bool { return n.isKnown(k) })
}
