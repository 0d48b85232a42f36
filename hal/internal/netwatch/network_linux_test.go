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

func TestNetworkAddrsAndNeighbors(t *testing.T) {
	m := newMachine(t)
	m.ns.Run("sysctl", "-qw", "net.ipv6.conf.eth0.accept_dad=1", "net.ipv6.conf.eth0.dad_transmits=1000")
	m.ip(`addr flush dev eth0
		addr add 10.0.0.2/24 dev eth0
		addr add 10.0.5.2 peer 10.0.6.0/24 dev eth0
		addr add 10.1.0.2/24 dev eth1
		addr add fd00::2/64 dev eth0 nodad preferred_lft 0
		addr add fd00::3/64 dev eth0
		route add local 192.0.2.1 dev eth0
		route add local 198.51.100.0/24 dev eth0
		route add local 192.0.2.2 dev eth0 table 7
		neigh add 10.0.0.1 lladdr 02:00:00:00:00:01 dev eth0 nud permanent
		neigh add 10.0.0.3 lladdr 02:00:00:00:00:03 dev eth0 nud stale
		neigh add 10.1.0.1 lladdr 02:00:00:00:00:04 dev eth1 nud permanent`)
	n := m.watch(false).current.Load()
	got := fmt.Sprint(n.Addrs, n.Deprecated, n.Neighbors, len(n.Problems))
	const want = "[10.0.0.2/24 10.0.5.2/32 fd00::2/64 192.0.2.1/32] [fd00::2 192.0.2.1] [{10.0.0.1 02:00:00:00:00:01}] 1"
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
	step("addr add 10.0.0.2/24 dev eth0", func(n *sharedaddr.Network) bool {
		return slices.Contains(n.Addrs, netip.MustParsePrefix("10.0.0.2/24"))
	})
	step("route add local 192.0.2.1 dev eth0", func(n *sharedaddr.Network) bool { return len(n.Deprecated) == 1 })
	step("neigh add 10.0.0.1 lladdr 02:00:00:00:00:01 dev eth0", func(n *sharedaddr.Network) bool { return len(n.Neighbors) == 1 })
	step("neigh change 10.0.0.1 lladdr 02:00:00:00:00:01 dev eth0 nud stale", func(n *sharedaddr.Network) bool { return len(n.Neighbors) == 0 })

	shrinkBuffer(t, w.notifications)
	const many = 5000
	var burst strings.Builder
	for i := range many {
		fmt.Fprintf(&burst, "route add local 172.16.%d.%d dev eth0\n", i/256, i%256)
	}
	step(burst.String(), func(n *sharedaddr.Network) bool { return len(n.Addrs) > many })
	if n := calls.Load(); n > many/10 {
		t.Errorf("%d calls for a burst of %d routes", n, many)
	}

	// The kernel removes the IPv4 routes without a notification.
	step("addr del 10.0.0.2/24 dev eth0", func(n *sharedaddr.Network) bool { return len(n.Deprecated) == 0 })
	if before == 0 || stoppedCalls.Load() != before {
		t.Errorf("a follower had %d calls before stop, and %d in all", before, stoppedCalls.Load())
	}
}

func TestRoutesByMark(t *testing.T) {
	for rule, want := range map[string]bool{
		"-4 rule add fwmark 1 table 1":       true,
		"-6 rule add fwmark 1 blackhole":     true,
		"-4 rule add not fwmark 1 table 1":   true,
		"-4 rule add fwmark 0/0xff table 1":  true,
		"-4 rule add fwmark 0/0 table 1":     false, // it matches every packet
		"-4 rule add from 10.0.0.2 lookup 1": false,
	} {
		t.Run(rule, func(t *testing.T) {
			m := newMachine(t)
			m.ns.Run("ip", strings.Fields(rule)...)
			if got := m.watch(false).current.Load().RoutesByMark; got != want {
				t.Errorf("got %v, want %v", got, want)
			}
		})
	}
}

func TestWatchFollowsRulesForMarks(t *testing.T) {
	m := newMachine(t)
	var routesByMark atomic.Bool
	m.watch(false).Follow(func(n *sharedaddr.Network) { routesByMark.Store(n.RoutesByMark) })
	m.ip("rule add fwmark 1 table 1")
	testenv.WaitUntil(t, "the watch sees the rule", routesByMark.Load)
	m.ip("rule del fwmark 1 table 1")
	testenv.WaitUntil(t, "the watch sees its removal", func() bool { return !routesByMark.Load() })
}
