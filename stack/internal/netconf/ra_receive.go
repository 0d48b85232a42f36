package netconf

import (
	"encoding/binary"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/stack/internal/dhcp"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// advertised is what routers advertise on an interface with SLAAC. The host reads advertisements itself, because
// gVisor cannot forget those of a network that the host has left.
type advertised struct {
	onLink    expiring[netip.Prefix]
	routes    expiring[advertisedRoute] // the most preferred first
	valid     expiring[netip.Prefix]    // the host has an address under each: see slaac.go
	preferred expiring[netip.Prefix]    // those of them whose addresses are not deprecated
	dns       expiring[netip.Addr]
	domains   expiring[string]
	mtu       int // of IPv6; 0: the link's
	mtuSeen   time.Time

	// The values that no router has advertised since moved may be those of another network. Zero: there are none.
	moved    time.Time
	answered time.Time // when the first advertisement after moved arrived; zero: none has
	learned  time.Time // when a router last advertised a prefix that the host did not know

	solicitAt    time.Time     // when the next solicitation is due, if one is needed
	solicitDelay time.Duration // between that one and the one after it

	duplicates map[netip.Prefix]int // by prefix: how many generated addresses other hosts had already
}

// An advertisedRoute is a route through a router. The prefix of a default route has length 0.
type advertisedRoute struct {
	to   netip.Prefix
	via  netip.Addr
	rank int // 0: high preference, 1: medium, 2: low (RFC 4191)
}

// takeAdvertisement applies a router advertisement (RFC 4861, section 6.3.4; RFC 4191; RFC 8106).
func (i *iface) takeAdvertisement(a advertisement) {
	ra, now := &i.ra, i.m.clock.Now()
	if ra.answered.IsZero() {
		ra.answered = now
	}
	ra.route(netip.PrefixFrom(netip.IPv6Unspecified(), 0), a.router, a.DefaultRouterPreference(), now, a.RouterLifetime())
	if a.mtu >= header.IPv6MinimumMTU && a.mtu <= int(i.bridge.MTU()) {
		ra.mtuSeen = now
		i.limitMTU6(a.mtu)
	}
	for _, o := range a.options {
		switch o := o.(type) {
		case header.NDPPrefixInformation:
			ra.prefix(o, now)
		case header.NDPRouteInformation:
			if to, err := o.Prefix(); err == nil && !isMapped(to) && o.RoutePreference() != header.ReservedRoutePreference {
				ra.route(gv.SubnetPrefix(to), a.router, o.RoutePreference(), now, o.RouteLifetime())
			}
		case header.NDPRecursiveDNSServer:
			servers, _ := o.Addresses() // parseAdvertisement has checked them
			for _, s := range servers {
				ra.dns.renew(i.zoned(gv.IP(s)), now, o.Lifetime())
			}
		case header.NDPDNSSearchList:
			for _, name := range dhcp.SearchList(o[6:]) { // after two reserved bytes and the lifetime
				if dhcp.IsHostName(name) {
					ra.domains.renew(strings.ToLower(name), now, o.Lifetime())
				}
			}
		}
	}
	i.expireAdvertised(now)
	i.m.events.Dirty()
}

// isMapped reports whether a prefix is one of IPv4-mapped addresses. IPv6 routers must not configure such prefixes.
func isMapped(p tcpip.Subnet) bool { return header.IsV4MappedAddress(p.ID()) }

// route adds, renews or withdraws a route.
func (ra *advertised) route(to netip.Prefix, via netip.Addr, p header.NDPRoutePreference, now time.Time, lifetime time.Duration) {
	r := advertisedRoute{to, via, 1}
	switch p {
	case header.HighRoutePreference:
		r.rank = 0
	case header.LowRoutePreference:
		r.rank = 2
	}
	for k := range ra.routes {
		if old := &ra.routes[k].value; old.to == to && old.via == via {
			*old = r
		}
	}
	ra.routes.renew(r, now, lifetime)
	slices.SortStableFunc(ra.routes, func(a, b entry[advertisedRoute]) int { return a.value.rank - b.value.rank })
}

// prefix applies the option of a prefix (RFC 4862, section 5.5.3).
func (ra *advertised) prefix(o header.NDPPrefixInformation, now time.Time) {
	p, valid := gv.SubnetPrefix(o.Subnet()), o.ValidLifetime()
	if isMapped(o.Subnet()) || p.Bits() == 0 || p.Addr().IsLinkLocalUnicast() || p.Addr().IsMulticast() {
		return
	}
	forAddrs := o.AutonomousAddressConfigurationFlag() && p.Bits() == 64 && o.PreferredLifetime() <= valid
	if valid > 0 && (o.OnLinkFlag() || forAddrs) && ra.onLink.find(p) == nil && ra.valid.find(p) == nil {
		ra.learned = now
	}
	if o.OnLinkFlag() {
		ra.onLink.renew(p, now, valid)
	}
	if !forAddrs {
		return
	}
	if e := ra.valid.find(p); e != nil { // a forged advertisement must not end an address in less than two hours
		valid = max(valid, min(e.until.Sub(now), 2*time.Hour))
	} else if len(ra.valid) >= maxAutoAddrs {
		return
	}
	if ra.duplicates[p] > idRetries {
		delete(ra.duplicates, p) // the other hosts may have left
	}
	ra.valid.renew(p, now, valid)
	ra.preferred.renew(p, now, o.PreferredLifetime())
}

// expireAdvertised removes the values whose lifetimes have ended. After a move it also removes those of the
// former network. Only a new prefix confirms a move. Without one, a router that has not responded may be restarting,
// or its response was lost.
func (i *iface) expireAdvertised(now time.Time) {
	ra, before := &i.ra, time.Time{}
	if !ra.moved.IsZero() && i.hasAllAnswers(now) {
		if ra.learned.After(ra.moved.Add(-latestSign)) {
			before, ra.moved = ra.moved, time.Time{}
		} else if !slices.ContainsFunc(i.routers, func(r *router) bool { return r.addr.Is6() && r.isSilent() }) {
			ra.moved = time.Time{} // the host is where it was
		}
	}
	if ra.onLink.prune(now, before)+ra.routes.prune(now, before)+ra.valid.prune(now, before)+
		ra.preferred.prune(now, before)+ra.dns.prune(now, before)+ra.domains.prune(now, before) > 0 {
		i.m.events.Dirty()
	}
	if ra.mtuSeen.Before(before) {
		i.limitMTU6(0)
	}
	i.updateAutoAddrs(!before.IsZero())
}

// latestSign is how long after a move the host may see a sign of it. A router may have advertised by then.
const latestSign = 15 * time.Second

// hasAllAnswers reports whether every router of the link has advertised since the move: a first one has, the
// others have had time to, and the known routers that have not are silent. On a link without a response nothing
// is removed: the host may be where it was, and its router may be down.
func (i *iface) hasAllAnswers(now time.Time) bool {
	ra := &i.ra
	if ra.answered.IsZero() || now.Sub(ra.answered) < firstSolicitDelay {
		return false
	}
	for _, r := range i.routers {
		answered := func(e entry[advertisedRoute]) bool { return e.value.via == r.addr && !e.seen.Before(ra.moved) }
		if r.addr.Is6() && !r.isSilent() && !slices.ContainsFunc(ra.routes, answered) {
			return false
		}
	}
	return true
}

// The time between two router solicitations doubles from the first to the longest (RFC 7559, section 2). The
// first is also longer than a router may delay its response (RFC 4861, section 6.2.6).
const (
	firstSolicitDelay   = 4 * time.Second
	longestSolicitDelay = time.Hour
)

// solicitRouters sends a router solicitation if one is due, and the interface has no default router or has moved.
func (i *iface) solicitRouters(now time.Time) {
	ra := &i.ra
	isDefault := func(e entry[advertisedRoute]) bool { return e.value.to.Bits() == 0 }
	if now.Before(ra.solicitAt) || ra.moved.IsZero() && slices.ContainsFunc(ra.routes, isDefault) {
		return
	}
	from := netip.IPv6Unspecified()
	for _, a := range i.auto {
		if a.usable && a.Addr().IsLinkLocalUnicast() {
			from = a.Addr()
		}
	}
	i.sendSolicitation(from)
	d := min(max(ra.solicitDelay, firstSolicitDelay), longestSolicitDelay)
	ra.solicitAt = now.Add(d + time.Duration(i.m.st.InsecureRNG().Int63n(int64(d/10))))
	ra.solicitDelay = 2 * d
}

// An advertisement is a valid router advertisement (RFC 4861, section 4.2).
type advertisement struct {
	header.NDPRouterAdvert
	router  netip.Addr         // link-local, without a zone
	options []header.NDPOption // those that gVisor has types for; the names of a search list are not checked
	mtu     int                // of the option that gVisor cannot read; 0: none
}

// parseAdvertisement checks a router advertisement as a host has to (RFC 4861, section 6.1.2). Its checksum has been
// verified, unless it has extension headers. So it refuses those, which routers do not send (RFC 7113, section 2).
func parseAdvertisement(h *offload.Headers, chain []hal.Frame) (a advertisement, ok bool) {
	const options = header.ICMPv6HeaderSize + header.NDPRAMinimumSize
	if h.Version != 6 || h.Proto != uint8(header.ICMPv6ProtocolNumber) || h.L4 != h.L3+header.IPv6MinimumSize || h.Total < h.L4+options ||
		chain[0].Data[h.L3+7] != header.NDPHopLimit || !h.Src.IsLinkLocalUnicast() || h.Src.Is4In6() {
		return a, false
	}
	icmp := header.ICMPv6(slices.Concat(offload.Frames(chain, nil)...)[h.L4:h.Total])
	a = advertisement{NDPRouterAdvert: icmp.MessageBody(), router: h.Src}
	for rest := icmp[options:]; len(rest) > 0; {
		if len(rest) < 8 || rest[1] == 0 || 8*int(rest[1]) > len(rest) {
			return a, false
		}
		o := rest[:8*int(rest[1])]
		switch rest = rest[len(o):]; {
		case o[0] == optionMTU && o[1] == 1:
			a.mtu = int(binary.BigEndian.Uint32(o[4:]))
		case o[0] == optionSearchList: // docs/internals/upstream.md, "A search domain with a digit voids an advertisement"
			a.options = append(a.options, header.NDPDNSSearchList(o[2:]))
		default:
			one, _ := header.NDPOptions(o).Iter(false)
			if option, unknown, err := one.Next(); err != nil {
				return a, false
			} else if !unknown {
				a.options = append(a.options, option)
			}
		}
	}
	return a, icmp.Code() == 0
}

// Types of options.
const (
	optionPrefix      = 3
	optionMTU         = 5
	optionNameServers = 25
	optionSearchList  = 31
)
