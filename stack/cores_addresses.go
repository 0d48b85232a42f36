package stack

import (
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// Only the first core checks addresses for duplicates, runs DHCP and SLAAC, and probes routers. The others follow it.

// addresses is the configuration that the first core has at one time. It is never changed.
type addresses struct {
	interfaces []interfaceAddresses
	routes     []tcpip.Route
}

type interfaceAddresses struct {
	addrs     []autoAddr // all that are usable, however the core has got them
	onLink    []netip.Prefix
	mtu, mtu6 int
}

// shareAddresses gives the other cores the present configuration, if h is the first of several.
func (h *Host) shareAddresses() {
	if h.core == nil || h.isSecondary() {
		return
	}
	all := &addresses{routes: h.table}
	for _, i := range h.interfaces {
		a := interfaceAddresses{onLink: i.onLink(), mtu: int(i.bridge.MTU()), mtu6: i.ra.mtu}
		own := i.configured()
		if l := i.lease(); l != nil {
			own = append(own, l.Addr)
		}
		for _, p := range own {
			if h.st.CheckLocalAddress(0, gv.Protocol(p.Addr()), gv.Address(p.Addr())) != 0 {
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
	h.onOtherCores(func(c *Host) { c.follow(all) })
}

// follow applies the configuration of the first core.
func (h *Host) follow(all *addresses) {
	if h.closed {
		return
	}
	h.core.followed = all
	h.routeCache.Clear() // a cached route would keep an address in gVisor
	for n, i := range h.interfaces {
		now := all.interfaces[n]
		for _, a := range i.auto {
			if !slices.ContainsFunc(now.addrs, func(b autoAddr) bool { return a.Prefix == b.Prefix }) {
				h.st.RemoveAddress(i.id, gv.Address(a.Addr()))
			}
		}
		for _, a := range now.addrs {
			lifetimes := stack.AddressLifetimes{Deprecated: a.deprecated}
			if h.st.AddProtocolAddress(i.id, gv.ProtocolAddress(a.Prefix), stack.AddressProperties{Lifetimes: lifetimes}) != nil {
				h.st.SetAddressLifetimes(i.id, gv.Address(a.Addr()), lifetimes) // it has the address already
			}
		}
		i.auto, i.followedOnLink, i.mtu = slices.Clone(now.addrs), now.onLink, now.mtu
		h.updateMTU(i, now.mtu)
		h.limitMTU6(i, now.mtu6)
	}
	h.reconfigure()
}

// onlyOthersKnow reports whether another core has asked for a neighbour's link address, and this one has not.
func (h *Host) onlyOthersKnow(k neighbor) bool {
	return !h.neighbors.isKnown(k) && slices.ContainsFunc(h.core.all, func(c *Host) bool { return c.neighbors.isKnown(k) })
}
