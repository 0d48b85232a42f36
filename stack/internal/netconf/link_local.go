package netconf

import (
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// This file keeps a tunnel from sending from a link-local address that its peer doesn't know.
// WireGuard's AllowedIPs would drop those packets.

// needsLinkLocal reports whether the interface starts with a generated link-local address.
func (i *iface) needsLinkLocal() bool { return i.has6 && (!i.tunnel || i.cfg.SLAAC) }

// removeUnwantedLinkLocal undoes gVisor's generation for a new tunnel. gVisor has one setting for all
// interfaces, and another of them may need it.
func (i *iface) removeUnwantedLinkLocal() {
	if i.tunnel && !i.needsLinkLocal() {
		for _, a := range slices.Clone(i.auto) {
			i.removeAddress(a.Addr())
		}
	}
}

// linkLocal returns a usable link-local address, or the zero Addr. It prefers a generated one.
func (i *iface) linkLocal() netip.Addr {
	for _, a := range i.auto {
		if a.usable && a.Addr().IsLinkLocalUnicast() {
			return a.Addr()
		}
	}
	for _, p := range i.configured() {
		if a := p.Addr(); isLinkLocal6(a) && i.m.hasAddress(a) {
			return a
		}
	}
	return netip.Addr{}
}

// provideLinkLocal generates a link-local address for a tunnel that has none, because router
// advertisements must come from one. It is deprecated, so sockets prefer any that SetAddrs adds.
func (i *iface) provideLinkLocal() {
	hasOne := slices.ContainsFunc(i.auto, func(a autoAddr) bool { return isLinkLocal6(a.Addr()) }) ||
		slices.ContainsFunc(i.cfg.Addrs, func(p netip.Prefix) bool { return isLinkLocal6(p.Addr()) })
	if i.tunnel && !hasOne {
		i.addAutoAddr(gv.Prefix(header.IPv6LinkLocalPrefix), stack.AddressLifetimes{Deprecated: true})
	}
}
