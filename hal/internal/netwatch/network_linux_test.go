package netwatch

import (
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// A machine is a namespace with the interfaces eth0 and eth1.
type machine struct {
	t  *testing.T
	ns *netlab.Namespace
}

func newMachine(t *testing.T) machine {
	testenv.Need(t, "packet", netlab.Available())
	t.Parallel()
	lab := netlab.New(t)
	m := machine{t, lab.Namespace("n")}
	lab.Veth(netlab.Port{NS: m.ns, Name: "eth0"}, netlab.Port{NS: m.ns, Name: "eth1"})
	return m
}

// ip runs commands of ip(8), one on each line.
func (m machine) ip(commands string) {
	m.t.Helper()
	cmd := m.ns.Command("ip", "-batch", "-")
	cmd.Stdin = strings.NewReader(commands + "\n")
	if out, err := cmd.CombinedOutput(); err != nil {
		m.t.Fatalf("ip: %v: %s", err, out)
	}
}

// watch returns a watch for eth0.
func (m machine) watch(checksSources bool) (w *NetworkWatch) {
	m.t.Helper()
	err := m.ns.Do(func() error {
		eth0, err := net.InterfaceByName("eth0")
		if err == nil {
			w, err = WatchNetwork(eth0.Index, checksSources)
		}
		return err
	})
	if err != nil {
		m.t.Fatal(err)
	}
	m.t.Cleanup(w.Close)
	return w
}

// describeRoute describes the route through the interface that a host would use for an address.
func describeRoute(n *sharedaddr.Network, to netip.Addr) string {
	var best sharedaddr.Route
	for _, r := range n.Routes {
		if !r.Elsewhere && r.To.Contains(to) && r.To.Bits() > best.To.Bits() {
			best = r
		}
	}
	text := "link"
	switch {
	case !best.To.IsValid():
		return "none"
	case best.Via.IsValid():
		text = best.Via.String()
	}
	if best.MTU != 0 {
		text += fmt.Sprint(" mtu ", best.MTU)
	}
	return text
}

// TestNetworkRoutes checks the host's route to some addresses. It also compares Carries with the
// kernel's own choice of an interface.
func TestNetworkRoutes(t *testing.T) {
	for _, test := range []struct {
		name, sysctl, setup string
		routes              map[string]string
		problems            int
	}{
		{name: "metrics", setup: subnets + `route add default via 10.0.0.9 metric 20
			route add default via 10.0.0.1 metric 10 mtu 1400
			route add 192.0.2.0/24 via 10.1.0.1 metric 1
			route add 192.0.2.0/24 via 10.0.0.7 metric 2
			route add blackhole 198.51.100.0/24
			route add ::/0 via fe80::1 dev eth0 mtu 1300`,
			routes: map[string]string{
				"203.0.113.1": "10.0.0.1 mtu 1400", "10.0.0.3": "link", "192.0.2.1": "10.0.0.7",
				"198.51.100.1": "", "127.0.0.1": "", "10.0.0.2": "", "10.1.0.2": "", "10.1.0.3": "", "::1": "", "fd00::2": "",
				"2001:db8::1": "fe80::1 mtu 1300", "fd00::3": "link",
			}},
		{name: "pod", setup: `addr add 10.0.0.2/32 dev eth0
			route add 169.254.1.1 dev eth0
			route add default via 169.254.1.1
			route add 192.0.2.0/24 via 172.16.0.1 dev eth0 onlink`,
			routes: map[string]string{"10.0.0.3": "169.254.1.1", "169.254.1.1": "link", "192.0.2.1": "172.16.0.1", "2001:db8::1": "none"}},
		{name: "ECMP", setup: subnets + `route add default nexthop via 10.0.0.8 nexthop via 10.0.0.9
			route add ::/0 nexthop via fd00::8 nexthop via fd00::9`,
			routes: map[string]string{"192.0.2.1": "10.0.0.8", "2001:db8::1": "fd00::8"}},
		{name: "nexthop objects", sysctl: "net.ipv4.nexthop_compat_mode=0", setup: subnets + `nexthop add id 1 via 10.0.0.8 dev eth0
			nexthop add id 2 via 10.0.0.9 dev eth0
			nexthop add id 3 group 2/1
			route add default nhid 1
			route add 192.0.2.0/24 nhid 3`,
			routes: map[string]string{"203.0.113.1": "10.0.0.8", "192.0.2.1": "10.0.0.9"}},
		{name: "second interface", setup: subnets + `route add default via 10.1.0.1
			route add default via 10.0.0.1 table 1000
			route add throw 192.0.2.0/24 table 1000
			route add default via 10.0.0.66 table 66
			rule add from 10.0.0.2 lookup 1000 priority 100
			rule add to 10.0.0.128/25 lookup main priority 50
			rule add from 10.0.0.3 lookup 66 priority 10
			rule add fwmark 1 lookup 66 priority 11
			rule add iif eth1 lookup 66 priority 12
			rule add to 198.51.100.0/24 prohibit priority 13`,
			routes: map[string]string{"203.0.113.1": "10.0.0.1", "10.0.0.4": "10.0.0.1", "10.0.0.129": "link", "192.0.2.1": "", "198.51.100.1": ""}},
		{name: "VPN", setup: subnets + `route add default via 10.0.0.1
			route add default dev eth1 table 51820
			rule add not fwmark 51820 lookup 51820 priority 20
			rule add lookup main suppress_prefixlength 0 priority 10`,
			routes: map[string]string{"203.0.113.1": "none", "10.0.0.3": "link"}},
		{name: "unusable", setup: subnets + "route add 192.0.2.0/24 via inet6 fe80::1 dev eth0\nroute add local 198.51.100.0/24 dev eth0", problems: 2},
	} {
		t.Run(test.name, func(t *testing.T) {
			m := newMachine(t)
			if test.sysctl != "" {
				m.ns.Run("sysctl", "-qw", test.sysctl)
			}
			m.ip(test.setup)
			m.ns.WaitForIPv6()
			n := m.watch(false).current.Load()
			if len(n.Problems) != test.problems {
				t.Errorf("problems: %q, want %d", n.Problems, test.problems)
			}
			for to, want := range test.routes {
				addr := netip.MustParseAddr(to)
				if got := describeRoute(n, addr); want != "" && got != want {
					t.Errorf("route to %v: %s, want %s", to, got, want)
				}
				args := []string{"route", "get", to}
				if addr.Is4() {
					args = append(args, "from", "10.0.0.2")
				}
				out, _ := m.ns.Command("ip", args...).CombinedOutput() // fails if there is no route
				if want := strings.Contains(string(out), "dev eth0"); n.Carries(addr) != want {
					t.Errorf("Carries(%v) = %v, and the kernel says: %s", to, !want, out)
				}
			}
		})
	}
}

func TestNetworkAddrsAndNeighbours(t *testing.T) {
	m := newMachine(t)
	m.ns.Run("sysctl", "-qw", "net.ipv6.conf.eth0.accept_dad=1", "net.ipv6.conf.eth0.dad_transmits=1000")
	m.ip(`addr flush dev eth0
		addr add 10.0.0.2/24 dev eth0
		addr add 10.0.5.2 peer 10.0.6.0/24 dev eth0
		addr add 10.1.0.2/24 dev eth1
		addr add fd00::2/64 dev eth0 nodad preferred_lft 0
		addr add fd00::3/64 dev eth0
		route add local 192.0.2.1 dev eth0
		route add default via 10.0.0.1
		neigh add 10.0.0.1 lladdr 02:00:00:00:00:01 dev eth0 nud permanent
		neigh add 10.0.0.3 lladdr 02:00:00:00:00:03 dev eth0 nud stale
		neigh add 10.1.0.1 lladdr 02:00:00:00:00:04 dev eth1 nud permanent`)
	n := m.watch(false).current.Load()
	got := fmt.Sprint(n.Addrs, n.Deprecated, n.Neighbours, n.Routes[0].Src)
	const want = "[10.0.0.2/24 10.0.5.2/32 fd00::2/64 192.0.2.1/32] [fd00::2 192.0.2.1] [{10.0.0.1 02:00:00:00:00:01}] 10.0.0.2"
	if got != want {
		t.Errorf("got  %s\nwant %s", got, want)
	}
}

func TestNetworkWatch(t *testing.T) {
	m := newMachine(t)
	w := m.watch(false)
	var latest atomic.Pointer[sharedaddr.Network]
	var calls, stoppedCalls atomic.Int32
	w.Follow(func(n *sharedaddr.Network) {
		latest.Store(n)
		calls.Add(1)
	})
	stop := w.Follow(func(*sharedaddr.Network) { stoppedCalls.Add(1) })
	stop()
	before := stoppedCalls.Load()
	step := func(commands string, done func(*sharedaddr.Network) bool) {
		t.Helper()
		m.ip(commands)
		first, _, _ := strings.Cut(commands, "\n")
		testenv.WaitUntil(t, "the watch follows: "+first, func() bool { return done(latest.Load()) })
	}
	far := netip.MustParseAddr("192.0.2.1")
	step("addr add 10.0.0.2/24 dev eth0", func(n *sharedaddr.Network) bool {
		return slices.Contains(n.Addrs, netip.MustParsePrefix("10.0.0.2/24"))
	})
	step("route add default via 10.0.0.1", func(n *sharedaddr.Network) bool { return n.Carries(far) })
	step("neigh add 10.0.0.1 lladdr 02:00:00:00:00:01 dev eth0", func(n *sharedaddr.Network) bool { return len(n.Neighbours) == 1 })
	step("neigh change 10.0.0.1 lladdr 02:00:00:00:00:01 dev eth0 nud stale", func(n *sharedaddr.Network) bool { return len(n.Neighbours) == 0 })

	shrinkBuffer(t, w.notifications)
	const many = 5000
	var burst strings.Builder
	for i := range many {
		fmt.Fprintf(&burst, "route add 172.16.%d.%d via 10.0.0.1\n", i/256, i%256)
	}
	step(burst.String(), func(n *sharedaddr.Network) bool { return len(n.Routes) > many })
	if n := calls.Load(); n > many/10 {
		t.Errorf("%d calls for a burst of %d routes", n, many)
	}

	// The kernel removes the IPv4 routes without a notification.
	step("link set eth0 down", func(n *sharedaddr.Network) bool { return !n.Carries(far) })
	if before == 0 || stoppedCalls.Load() != before {
		t.Errorf("a follower had %d calls before stop, and %d in all", before, stoppedCalls.Load())
	}
}
