package netconf

import (
	"context"
	"log/slog"
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip"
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
	anyAddr    bool // the device delivers packets for any address: see AcceptAny

	dhcp       *dhcpClient  // nil: DHCP is off
	ra         advertised   // by routers
	auto       []autoAddr   // generated addresses: link-local, and under advertised prefixes
	taken      []netip.Addr // configured addresses that were removed because another host has them
	routers    []*router    // the next hops of the routes from dhcp and ra
	advertiser *advertiser  // nil unless the host is a router of this link
	groups     groups
	failed     error // see Fail

	followedOnLink []netip.Prefix // on a follower: the first core's on-link prefixes

	linkDown   bool // at the last Poll
	moved      bool // there is a sign of a move: see watch.go
	watchTimer *timers.Timer
}

// log writes a message with the names of the host and the interface.
func (i *iface) log(level slog.Level, msg string, args ...any) {
	i.m.log.Log(context.Background(), level, msg, append([]any{"host", i.m.name, "interface", i.cfg.Name}, args...)...)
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
