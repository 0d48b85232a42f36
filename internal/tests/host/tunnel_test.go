package host_test

import (
	"net"
	"net/netip"
	"testing"
	"testing/synctest"
	"time"

	"github.com/ringtail-net/ringtail"
	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/tun"
	"github.com/ringtail-net/ringtail/stack"
)

// checkLinkLocalSource checks the address from which n sends to link-local peers. A generated address
// would be closer to one of them than want is.
func checkLinkLocalSource(t *testing.T, n *api.Net, zone, want string) {
	t.Helper()
	for range 8 { // enough to reach every core
		for _, to := range []string{"fe80::7fff:0:0:1", "fe80::ffff:0:0:1"} {
			c := orPanic(n.Dial("udp", net.JoinHostPort(to+zone, "7")))
			if got := c.LocalAddr().(*net.UDPAddr).IP.String(); got != want {
				t.Fatalf("the host sends to %s from %s, want %s", to, got, want)
			}
			c.Close()
		}
	}
}

func TestTunnelSendsFromGivenAddresses(t *testing.T) {
	for _, cfg := range []ringtail.Config{{}, {Cores: 2}} {
		synctest.Test(t, func(t *testing.T) {
			h, _ := openPipedHosts(t, cfg, "fd00::2/64")
			checkLinkLocalSource(t, h.Net(), "", "fd00::2")
			setAddrs(t, h, "fd00::2/64", "fe80::2/64")
			checkLinkLocalSource(t, h.Net(), "", "fe80::2")
		})
	}
}

// gVisor generates link-local addresses for all interfaces or for none.
func TestTunnelBesideEthernet(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		pipe, end, err := tun.Pipe(1500)
		if err != nil {
			t.Fatal(err)
		}
		defer orPanic(ringtail.Open(ringtail.Config{Device: orPanic(tun.New(end))})).Close()
		h := orPanic(stack.New(stack.Config{Interfaces: []stack.Interface{
			{Name: "eth0", Device: orPanic(hal.Open("loopback:wire")), Addrs: prefixes("fd01::2/64")},
			{Name: "tun0", Device: pipe, Addrs: prefixes("fe80::2/64")},
		}}))
		lib := api.New(h, api.Config{})
		defer lib.Exit()
		if err := h.Ready(t.Context()); err != nil {
			t.Fatal(err)
		}
		checkLinkLocalSource(t, lib.Net(), "%tun0", "fe80::2")
		if from := orPanic(lib.Net().Dial("udp", "[fe80::1%eth0]:7")).LocalAddr().(*net.UDPAddr); !from.IP.IsLinkLocalUnicast() {
			t.Errorf("on Ethernet, the host sends to a link-local peer from %v", from)
		}
	})
}

// A router advertisement needs a link-local source, which a tunnel generates only for that.
func TestAdvertiseOnTunnel(t *testing.T) {
	for _, given := range [][]string{{"fd00::1/64"}, {"fd00::1/64", "fe80::1/64"}} {
		synctest.Test(t, func(t *testing.T) {
			pipe, end, err := tun.Pipe(1500)
			if err != nil {
				t.Fatal(err)
			}
			router := orPanic(ringtail.Open(ringtail.Config{Device: pipe, Addrs: prefixes(given...)}))
			defer router.Close()
			guest := orPanic(ringtail.Open(ringtail.Config{Device: orPanic(tun.New(end)), SLAAC: true}))
			defer guest.Close()
			defer orPanic(router.Transport().(*stack.Host).Advertise())()
			time.Sleep(10 * time.Second)
			if got := guest.Addrs(); len(got) != 1 || !netip.MustParsePrefix("fd00::/64").Contains(got[0].Addr()) {
				t.Errorf("behind a router with %v, the guest has the addresses %v", given, got)
			}
			setAddrs(t, router, "fd00::1/64", "fe80::1/64")
			checkLinkLocalSource(t, router.Net(), "", "fe80::1")
		})
	}
}
