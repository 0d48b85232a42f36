package dhcp

import (
	"net/netip"
	"slices"
	"time"
)

// A Lease is a leased address with the configuration of its network.
type Lease struct {
	Addr    netip.Prefix // the address, with the length of its link's prefix
	Server  netip.Addr
	Routers []netip.Addr // default routers, the preferred one first
	Routes  []Route      // all routes, including the default routes, except the route to Addr's prefix
	DNS     []netip.Addr
	Domains []string // search domains
	MTU     int      // in bytes; 0 if the server sends no MTU

	// Obtained is when the lease was requested. The server's times count from that moment.
	Obtained time.Time
	// Renew (T1), Rebind (T2) and Expires are zero if the lease never expires.
	Renew, Rebind, Expires time.Time
}

// A Route is a route of a lease. If Via is invalid, the destination is on the link.
type Route struct {
	To  netip.Prefix
	Via netip.Addr
}

// Equal reports whether both leases configure a host in the same way. It ignores their
// times.
func (l *Lease) Equal(o *Lease) bool {
	return l.Addr == o.Addr && l.Server == o.Server && slices.Equal(l.Routes, o.Routes) &&
		slices.Equal(l.DNS, o.DNS) && slices.Equal(l.Domains, o.Domains) && l.MTU == o.MTU
}
