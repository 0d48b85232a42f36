package dhcp

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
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

// read fills in the lease from an offer, or from an ACK to a request sent at time from.
// It fails if a host cannot use the lease.
func (l *Lease) read(m *dhcpv4.DHCPv4, from time.Time) error {
	server, ok := serverOf(m)
	if !ok {
		return fmt.Errorf("no server identifier")
	}
	yours := addrOf(m.YourIPAddr)
	length, ok := maskOf(m)
	switch {
	case !isHostAddr(yours):
		return fmt.Errorf("%v is not an address of a host", yours)
	case !ok:
		return fmt.Errorf("the network mask is % x", m.GetOneOption(dhcpv4.OptionSubnetMask))
	}
	*l = Lease{
		Addr:     netip.PrefixFrom(yours, length),
		Server:   server,
		Routers:  hostAddrs(m.Router()),
		DNS:      hostAddrs(m.DNS()),
		Domains:  domainsOf(m),
		MTU:      mtuOf(m),
		Obtained: from,
	}
	if isNetworkOrBroadcast(l.Addr) {
		return fmt.Errorf("%v is the network or broadcast address", l.Addr)
	}
	l.readRoutes(m)
	return l.readTimes(m)
}

// isNetworkOrBroadcast reports whether p's address is the network or the broadcast address of its
// prefix. A /31 and a /32 have neither.
func isNetworkOrBroadcast(p netip.Prefix) bool {
	isNetwork := p.Masked().Addr() == p.Addr()
	isBroadcast := !p.Contains(p.Addr().Next())
	return p.Bits() < 31 && (isNetwork || isBroadcast)
}

// readRoutes sets the lease's routes. If the server sends classless routes, they replace the router
// option (RFC 3442).
func (l *Lease) readRoutes(m *dhcpv4.DHCPv4) {
	all := netip.PrefixFrom(netip.IPv4Unspecified(), 0)
	routes, classless := routesOf(m)
	l.Routes = routes
	if !classless {
		for _, via := range l.Routers {
			l.Routes = append(l.Routes, Route{all, via})
		}
		return
	}
	l.Routers = nil
	for _, r := range l.Routes {
		if r.To == all && r.Via.IsValid() {
			l.Routers = append(l.Routers, r.Via)
		}
	}
}

// readTimes sets the lease's times. It uses the server's T1 and T2 if they are in order, and
// otherwise the defaults of RFC 2131, section 4.4.5.
func (l *Lease) readTimes(m *dhcpv4.DHCPv4) error {
	d := m.IPAddressLeaseTime(0)
	t1 := m.IPAddressRenewalTime(0)
	t2 := m.IPAddressRebindingTime(0)
	switch d {
	case 0:
		return fmt.Errorf("no lease time")
	case dhcpv4.MaxLeaseTime:
		return nil // the lease never expires
	}
	if t2 == 0 || t2 >= d {
		t2 = d / 8 * 7
	}
	if t1 == 0 || t1 >= t2 {
		t1 = min(d/2, t2)
	}
	l.Renew = l.Obtained.Add(t1)
	l.Rebind = l.Obtained.Add(t2)
	l.Expires = l.Obtained.Add(d)
	return nil
}

// Equal reports whether both leases configure a host in the same way. It ignores their
// times.
func (l *Lease) Equal(o *Lease) bool {
	return l.Addr == o.Addr && l.Server == o.Server && slices.Equal(l.Routes, o.Routes) &&
		slices.Equal(l.DNS, o.DNS) && slices.Equal(l.Domains, o.Domains) && l.MTU == o.MTU
}
