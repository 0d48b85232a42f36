package netconf_test

import (
	"fmt"
	"net/netip"
	"slices"
	"testing"
	"time"

	"github.com/insomniacslk/dhcp/dhcpv4"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/stack"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/stacktest"
)

// A plug is a device whose link the test sets.
type plug struct {
	hal.Device
	out    bool
	guests uint64
}

func (p *plug) Info() hal.Info {
	i := p.Device.Info()
	i.Guests = p.guests
	if p.out {
		i.Link = hal.LinkDown
	}
	return i
}

// A site is a network with a DHCP server and a router. All sites have the same router addresses, as homes have.
type site struct {
	dhcp   *stacktest.DHCPServer
	router *stacktest.Router
	want   string // the result of world.configuration there
}

func (w *world) addSite(n byte, options ...[]byte) *site {
	prefix, dns := netip.MustParsePrefix(fmt.Sprintf("fd0%d::/64", n)), fmt.Sprintf("fd0%d::53", n)
	s := &site{dhcp: stacktest.NewDHCPServer(w.link(), 12*time.Hour), router: stacktest.NewRouter(w.link(), stacktest.PrefixInfo(prefix, 0xc0, 86400, 86400), rdnss(86400, dns))}
	s.router.Options = append(s.router.Options, slices.Concat(options...)...)
	s.dhcp.MAC[4], s.router.MAC[4], s.dhcp.Next = n, n, 10*n
	s.want = fmt.Sprintf("[10.0.0.%d/24] [%v] [%v] [%v]", 10*n, prefix, prefix, dns)
	s.connect(false)
	return s
}

func (s *site) connect(on bool) { s.dhcp.Silent, s.router.Off = !on, !on }

// configuration returns the leased addresses, the prefixes of generated ones, the prefixes on the link and the DNS servers.
func (w *world) configuration() string {
	var assigned, generated []netip.Prefix
	list, _ := w.h.Leases()
	if len(list) > 0 && list[0].Server.IsValid() {
		assigned = list[0].Addrs
	}
	l := advertisedOf(w.h)
	for _, a := range l.Addrs {
		generated = append(generated, a.Masked())
	}
	onLink := slices.DeleteFunc(managerOf(w.h).OnLink(eth0), func(p netip.Prefix) bool { return p.Addr().Is4() })
	return fmt.Sprint(assigned, generated, onLink, l.DNS)
}

// TestMove: after each sign of a move the host has the configuration of the new network, and nothing of the old one.
func TestMove(t *testing.T) {
	for name, c := range map[string]struct {
		away   func(*world, *plug) // runs while the host is in no network
		within time.Duration
	}{
		"the link comes up":                     {func(w *world, p *plug) { p.out = true; w.pass(2 * time.Second); p.out = false }, 7 * time.Second},
		"the host wakes up":                     {func(w *world, _ *plug) { w.now = w.now.Add(time.Minute) }, 7 * time.Second},
		"the routers fall silent":               {func(w *world, _ *plug) { w.pass(10 * time.Second) }, 12 * time.Second},
		"the routers have other link addresses": {func(*world, *plug) {}, 14 * time.Second},
	} {
		t.Run(name, func(t *testing.T) {
			w := newWorld(t, 1)
			home, office := w.addSite(1, []byte{5, 1, 0, 0, 0, 0, 5, 0x78}), w.addSite(2)
			p := &plug{Device: w.dev}
			h := w.open(stack.Config{}, stack.Interface{Device: p, DHCP: true, SLAAC: true})
			for k, s := range []*site{home, office, home} {
				if k > 0 {
					c.away(w, p)
				}
				s.connect(true)
				if k == 2 {
					s.router.Advertise() // before the host has noticed the move
				}
				w.pass(c.within)
				if got := w.configuration(); got != s.want || (advertisedOf(h).MTU == 1400) != (s == home) {
					t.Fatalf("in network %d: %s, want %s; MTU %d", k+1, got, s.want, advertisedOf(h).MTU)
				}
				w.pass(time.Minute)
				s.connect(false)
			}
		})
	}
}

// TestNoMove: a host that is where it was keeps its configuration all the time, also while no server answers.
func TestNoMove(t *testing.T) {
	w := newWorld(t, 1)
	home, p := w.addSite(1), &plug{Device: w.dev}
	home.connect(true)
	w.open(stack.Config{}, stack.Interface{Device: p, DHCP: true, SLAAC: true})
	w.until("addresses", time.Minute, func() bool { return w.configuration() == home.want })
	w.stations = append(w.stations, func(p []byte) { // an access point answers probes for the host's address
		if own := netip.MustParseAddr("10.0.0.10"); p[13] == 6 && p[21] == 1 && p[28] == 0 && netip.AddrFrom4([4]byte(p[38:42])) == own {
			w.send(stacktest.Ether(w.mac(), home.dhcp.MAC, 0x0806, stacktest.ARP(2, w.mac(), own, w.mac(), netip.IPv4Unspecified())))
		}
	})
	for k, change := range []func(){
		func() { p.out = true; home.connect(false) },
		func() { p.out = false; home.connect(true) },
		func() { home.connect(false) },
		func() { home.connect(true) },
	} {
		change()
		for end := w.now.Add(2 * time.Minute); w.step(end); {
			if got := w.configuration(); got != home.want {
				t.Fatalf("after change %d: %s, want %s", k+1, got, home.want)
			}
		}
	}
	if s := w.h.Stats().Interfaces[0].DHCP; s.State != "bound" {
		t.Errorf("DHCP: %+v", s)
	}
}

// TestRouterRestarts: a host keeps its addresses while their router restarts, also if another router answers
// meanwhile. Many homes have such a router, for their Thread network.
func TestRouterRestarts(t *testing.T) {
	w := newWorld(t, 1)
	home, other := w.addSite(1), stacktest.NewRouter(w.link(), routeInfo(netip.MustParsePrefix("fd99::/64"), 1800))
	other.IP, other.MAC, other.Lifetime = netip.MustParseAddr("fe80::b"), hal.MAC{2, 0, 0, 0, 0, 0xb}, 0
	home.connect(true)
	w.open(stack.Config{}, stack.Interface{DHCP: true, SLAAC: true})
	w.pass(time.Minute)
	home.connect(false)
	if w.pass(time.Minute); w.configuration() != home.want || other.Asked < 2 {
		t.Errorf("after %d solicitations: %s, want %s", other.Asked, w.configuration(), home.want)
	}
	// The host goes on asking, since the router may also have been replaced.
	stacktest.NewRouter(w.link(), stacktest.PrefixInfo(subnet6, 0xc0, 7200, 3600)).IP = netip.MustParseAddr("fe80::c")
	w.until("only the new prefix", 2*time.Minute, func() bool { return w.configuration() == "[10.0.0.10/24] [fd77::/64] [fd77::/64] []" })
}

// TestLinkComesUpLate: the host asks at once, however long it has asked without a link.
func TestLinkComesUpLate(t *testing.T) {
	w := newWorld(t, 1)
	home, p := w.addSite(1), &plug{Device: w.dev, out: true}
	w.open(stack.Config{}, stack.Interface{Device: p, DHCP: true, SLAAC: true})
	w.pass(130 * time.Second)
	p.out = false
	home.connect(true)
	w.until("addresses", 3*time.Second, func() bool { return w.configuration() == home.want })
}

// gateway returns the next hop of the host's route to an address.
func (w *world) gateway(to string) netip.Addr {
	for _, r := range managerOf(w.h).Stack().GetRouteTable() {
		if r.Destination.Contains(gv.Address(netip.MustParseAddr(to))) {
			return gv.IP(r.Gateway)
		}
	}
	return netip.Addr{}
}

// TestSecondRouter: the host uses the second router while the first is silent or no router.
func TestSecondRouter(t *testing.T) {
	w := newWorld(t, 1)
	first4 := stacktest.NewDHCPServer(w.link(), time.Hour)
	onlyARP := w.link()
	onlyARP.Attach = func(receive func([]byte)) {
		w.stations = append(w.stations, func(p []byte) {
			if p[12] == 8 && p[13] == 6 {
				receive(p)
			}
		})
	}
	second4 := stacktest.NewDHCPServer(onlyARP, 0)
	second4.MAC, second4.IP = hal.MAC{2, 0, 0, 0, 0, 2}, netip.MustParseAddr("10.0.0.2")
	first4.Extra = []dhcpv4.Option{dhcpv4.OptRouter(first4.IP.AsSlice(), second4.IP.AsSlice())}
	first6, second6 := stacktest.NewRouter(w.link(), stacktest.PrefixInfo(subnet6, 0xc0, 7200, 3600)), stacktest.NewRouter(w.link())
	first6.Flags, second6.IP, second6.MAC = 0x08, netip.MustParseAddr("fe80::b"), second4.MAC // 0x08: high preference
	w.open(stack.Config{}, stack.Interface{DHCP: true, SLAAC: true})
	for _, c := range []struct {
		what          string
		fault         *bool
		to            string
		first, second netip.Addr
	}{
		{"IPv4, silent", &first4.Silent, "192.0.2.1", first4.IP, second4.IP},
		{"IPv6, silent", &first6.Off, "2001:db8::1", first6.IP, second6.IP},
		{"IPv6, a host now", &first6.IsHost, "2001:db8::1", first6.IP, second6.IP},
	} {
		if w.pass(time.Minute); w.gateway(c.to) != c.first {
			t.Fatalf("%s: the router is %v before the fault", c.what, w.gateway(c.to))
		}
		*c.fault = true
		w.until(c.what+": the second router", 9*time.Second, func() bool { return w.gateway(c.to) == c.second })
		*c.fault = false
		w.until(c.what+": the first router again", 6*time.Second, func() bool { return w.gateway(c.to) == c.first })
	}
}
