//go:build !js

package dhcp

import (
	"fmt"
	"net/netip"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
)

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
