package netconf

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv6"
)

// An iface is the state of one interface other than loopback.
type iface struct {
	m      *Manager
	id     tcpip.NICID
	cfg    Interface
	bridge *bridge.Bridge // nil before Start

	mtu        int  // the upper limit: the configured MTU, or on a follower the first core's
	has6       bool // the interface has IPv6 addresses, or will get them
	checksIPv4 bool // see Config.checksIPv4
	anyAddr    bool // the device delivers packets for any address: see acceptAny

	dhcp       *dhcpClient        // nil: DHCP is off
	ra         advertised         // by routers
	auto       []autoAddr         // generated addresses: link-local, and under advertised prefixes
	taken      []netip.Addr       // configured addresses that were removed because another host has them
	routers    []*router          // the next hops of the routes from dhcp and ra
	advertiser *advertiser        // nil unless the host is a router of this link
	groups     map[netip.Addr]int // the number of members of each multicast group: see steer
	failed     error              // see Fail

	followedOnLink []netip.Prefix // on a follower: the first core's on-link prefixes

	linkDown   bool   // at the last Poll
	guests     uint64 // hal.Info.Guests at the last Poll
	moved      bool   // there is a sign of a move: see watch.go
	watchTimer *timers.Timer
}

// log writes a message with the names of the host and the interface.
func (i *iface) log(level slog.Level, msg string, args ...any) {
	i.m.cfg.Log.Log(context.Background(), level, msg, append([]any{"host", i.m.cfg.Name, "interface", i.cfg.Name}, args...)...)
}

// removeAddress removes an address from gVisor, which would keep it for as long as a cached route uses it.
func (i *iface) removeAddress(a netip.Addr) tcpip.Error {
	i.m.events.DropRoutes()
	return i.m.st.RemoveAddress(i.id, gv.Address(a))
}

// prefixes returns the addresses of an interface, each with the length of its prefix: from the
// configuration, from DHCP, and under the prefixes that routers advertise. The link-local
// addresses that gVisor generates are not among them.
func (i *iface) prefixes() []netip.Prefix {
	list := i.configured()
	if l := i.lease(); l != nil {
		list = append(list, l.Addr)
	}
	for _, a := range i.auto {
		if a.usable && !a.Addr().IsLinkLocalUnicast() {
			list = append(list, a.Prefix)
		}
	}
	return list
}

// configured returns the configured addresses that the host has.
func (i *iface) configured() []netip.Prefix {
	return slices.DeleteFunc(slices.Clone(i.cfg.Addrs), func(p netip.Prefix) bool { return slices.Contains(i.taken, p.Addr().Unmap()) })
}

// onLink returns the prefixes whose addresses are reached on the interface's link,
// without a router. An advertised prefix is one only if the router advertises it as
// on-link.
func (i *iface) onLink() []netip.Prefix {
	list := slices.Clone(i.followedOnLink)
	for _, p := range i.cfg.Addrs {
		list = append(list, p.Masked())
	}
	if l := i.lease(); l != nil {
		list = append(list, l.Addr.Masked())
		for _, r := range l.Routes {
			if !r.Via.IsValid() {
				list = append(list, r.To)
			}
		}
	}
	return append(list, i.ra.onLink.values()...)
}

// updateMTU sets the MTU of an interface to the configured one, or to that of the device or the DHCP lease if it
// is smaller. It is never larger than configured: the device's buffers have the length that was needed when it was
// opened. An MTU of a lease below 576 bytes, or below 1280 with IPv6, is ignored: it is an error, or an attempt to
// make the host slow. An MTU of the device is ignored only below 68 bytes.
func (i *iface) updateMTU(device int) {
	mtu, least := i.mtu, 576
	if i.has6 {
		least = header.IPv6MinimumMTU
	}
	if l := i.lease(); l != nil && l.MTU >= least {
		mtu = min(mtu, l.MTU)
	}
	if device >= bridge.MinMTU {
		mtu = min(mtu, device)
	}
	old := int(i.bridge.MTU())
	if mtu == old {
		return
	}
	i.m.st.SetNICMTU(i.id, uint32(mtu))
	i.m.shrunk = i.m.shrunk || mtu < old
	i.m.events.Dirty()
}

// limitMTU6 sets the MTU of IPv6 on an interface to one that a router has advertised. Zero: the interface's, which
// IPv4 always has.
func (i *iface) limitMTU6(mtu int) {
	ep, err := i.m.st.GetNetworkEndpoint(i.id, ipv6.ProtocolNumber)
	if err != nil || mtu == i.ra.mtu {
		return
	}
	iplayer.LimitMTU(ep, mtu)
	i.ra.mtu, i.m.shrunk = mtu, true
	i.m.events.Dirty()
}
