package packet

import (
	"bytes"
	"errors"
	"net/netip"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// dedicatedNIC returns a machine whose veth0 has no address, and whose default routes leave by
// uplink. It doesn't forward yet.
func dedicatedNIC(t *testing.T) (ours, theirs *netlab.Namespace) {
	lab, ours, theirs := hosts(t)
	ours.Run("sysctl", "-qw", "net.ipv4.ip_forward=0", "net.ipv4.conf.all.rp_filter=0", "net.ipv4.conf.default.rp_filter=0")
	lab.Veth(netlab.Port{NS: ours, Name: "veth0"}, netlab.Port{NS: theirs, Name: "veth0"})
	lab.Veth(netlab.Port{NS: ours, Name: "uplink", Addrs: []string{"10.80.0.2/24", "fd80::2/64"}}, netlab.Port{NS: theirs, Name: "uplink"})
	netiftest.Shell(ours, "ip route add default via 10.80.0.1; ip route add default via fd80::1")
	return ours, theirs
}

func TestRefusesAddressThatKernelForwards(t *testing.T) {
	const (
		ipv4, ipv6 = "10.78.0.2", "fd78::2"
		on4, on6   = "sysctl -qw net.ipv4.ip_forward=1; ", "sysctl -qw net.ipv6.conf.all.forwarding=1; "
		off4, off6 = "net.ipv4.conf.veth0.forwarding=0", "net.ipv6.conf.all.forwarding=0"
		strict     = "sysctl -qw net.ipv4.conf.all.rp_filter=1; "
		loose      = "sysctl -qw net.ipv4.conf.all.rp_filter=2; "
		bridge     = "ip link add br0 up type bridge; ip link set veth0 master br0; "
	)
	for _, c := range []struct{ name, commands, keys, addr, remedy string }{
		{"IPv4", on4, "", ipv4, off4},
		{"IPv6", on6, "", ipv6, off6},
		{"only IPv4 forwards", on4, "", ipv6, ""},
		{"only IPv6 forwards", on6, "", ipv4, ""},
		{"link-local", on6 + "ip route add fe80::9 dev uplink", "", "fe80::9", ""},
		{"other interfaces forward", on4 + "sysctl -qw " + off4, "", ipv4, ""},
		{"own MAC address", on4, "?mac=02:00:00:00:07:07", ipv4, ""},
		{"blackhole", on4 + "ip route add blackhole " + ipv4, "", ipv4, ""},
		{"IPv6 blackhole", on6 + "ip route add blackhole " + ipv6, "", ipv6, ""},
		{"rule for the interface", on4 + "ip rule add iif veth0 blackhole", "", ipv4, ""},
		{"no route", on4 + "ip route del default", "", ipv4, ""},
		{"the kernel's subnet", on4 + "ip addr add 10.78.0.1/24 dev veth0", "", ipv4, ""},
		{"rp_filter drops all clients", on4 + loose, "", ipv4, ""},
		{"rp_filter admits some clients", on4 + strict + "ip addr add 10.79.0.1/24 dev veth0", "", ipv4, off4},
		{"bridge", on4 + bridge, "", ipv4, "net.ipv4.conf.br0.forwarding=0"},
		{"the bridge's subnet", on4 + bridge + "ip addr add 10.78.0.1/24 dev br0", "", ipv4, ""},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			ours, _ := dedicatedNIC(t)
			netiftest.Shell(ours, c.commands)
			dev := netiftest.Open(t, ours, "packet:veth0"+c.keys)
			err := hal.SetLocal(dev, hal.Local{Addrs: []netip.Addr{netip.MustParseAddr(c.addr)}})
			if c.remedy == "" {
				if err != nil {
					t.Fatal(err)
				}
				return
			}
			if !errors.Is(err, unix.EADDRNOTAVAIL) {
				t.Fatalf("got %v, want EADDRNOTAVAIL", err)
			}
			for _, want := range []string{c.addr, "uplink", c.remedy, "mac="} {
				if !strings.Contains(err.Error(), want) {
					t.Errorf("the error lacks %q: %v", want, err)
				}
			}
		})
	}
}

func TestRefusesAddressUnderForceForwarding(t *testing.T) {
	ours, _ := dedicatedNIC(t)
	const setting = "net.ipv6.conf.veth0.force_forwarding"
	testenv.Need(t, "force_forwarding", ours.Command("sysctl", "-w", setting+"=1").Run()) // Linux 6.17
	err := hal.SetLocal(netiftest.Open(t, ours, "packet:veth0"), hal.Local{Addrs: []netip.Addr{netip.MustParseAddr("fd78::2")}})
	if err == nil || !strings.Contains(err.Error(), setting+"=0") {
		t.Errorf("got %v, want an error that names the setting", err)
	}
}

// A paused device keeps its addresses, and SetLocal neither fails nor ends the pause.
func TestPausesWhileKernelForwards(t *testing.T) {
	const paused4, paused6 = "10.78.0.2 from veth0 to uplink", "fd78::2 from veth0 to uplink"
	ours, theirs := dedicatedNIC(t)
	dev := netiftest.Open(t, ours, "packet:veth0?queues=2")
	witness := netiftest.Open(t, ours, "packet:veth0") // without an address, it never pauses
	far := theirs.PacketSocket(t, "veth0")
	local := hal.Local{Addrs: []netip.Addr{four, netip.MustParseAddr("fd78::2")}}
	if err := hal.SetLocal(dev, local); err != nil {
		t.Fatal(err)
	}
	for _, step := range []struct{ command, want string }{
		{"true", ""},
		{"sysctl -qw net.ipv4.ip_forward=1", paused4},
		{"ip route del default", ""},
		{"ip route add 10.0.0.0/8 via 10.80.0.1", paused4},
		{"ip rule add iif veth0 blackhole", ""},
		{"ip rule del iif veth0 blackhole", paused4},
		{"ip route add blackhole 10.78.0.2", ""},
		{"sysctl -qw net.ipv6.conf.all.forwarding=1", paused6},
		{"sysctl -qw net.ipv6.conf.all.forwarding=0", ""},
	} {
		netiftest.Shell(ours, step.command)
		testenv.WaitUntil(t, "the device notices "+step.command, func() bool {
			got := dev.Info().Paused
			return strings.Contains(got, step.want) && (got == "") == (step.want == "")
		})
		for range 2 {
			if got := isReceiving(t, dev, witness, far); got != (step.want == "") {
				t.Errorf("after %s: the device receives: %v", step.command, got)
			}
			if err := hal.SetLocal(dev, local); err != nil {
				t.Fatalf("after %s: %v", step.command, err)
			}
		}
	}
}

// Linux silently deletes the IPv4 routes of a link that goes down, and those of a deleted next hop.
func TestPausesWhenRouteVanishes(t *testing.T) {
	for name, c := range map[string]struct{ route, remove string }{
		"link":     {"ip route add 10.78.0.2 dev veth0", "ip link set veth0 down; ip link set veth0 up"},
		"next hop": {"ip nexthop add id 7 dev veth0; ip route add 10.78.0.2 nhid 7", "ip nexthop del id 7"},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			ours, _ := dedicatedNIC(t)
			// The notifications about IPv6's routes would cause a check too.
			netiftest.Shell(ours, "sysctl -qw net.ipv4.ip_forward=1 net.ipv6.conf.all.disable_ipv6=1; "+c.route)
			dev := netiftest.Open(t, ours, "packet:veth0")
			if err := hal.SetLocal(dev, hal.Local{Addrs: []netip.Addr{four}}); err != nil {
				t.Fatal(err)
			}
			netiftest.Shell(ours, c.remove)
			testenv.WaitUntil(t, "the device pauses", func() bool { return dev.Info().Paused != "" })
		})
	}
}

// Not every remedy causes a notification about routing. Joining a bridge is one that doesn't.
func TestPauseEndsWithoutNotification(t *testing.T) {
	ours, _ := dedicatedNIC(t)
	dev := netiftest.Open(t, ours, "packet:veth0")
	if err := hal.SetLocal(dev, hal.Local{Addrs: []netip.Addr{four}}); err != nil {
		t.Fatal(err)
	}
	dev.(*device).watch.Close()
	netiftest.Shell(ours, "sysctl -qw net.ipv4.ip_forward=1")
	if dev.(*device).routingChanged(); dev.Info().Paused == "" {
		t.Fatal("the device has not paused")
	}
	netiftest.Shell(ours, "sysctl -qw net.ipv4.ip_forward=0")
	testenv.WaitUntil(t, "the device resumes", func() bool { return dev.Info().Paused == "" })
}

// isReceiving reports whether dev receives a packet for its address. The kernel has offered the first
// packet to all sockets once the witness has the second.
func isReceiving(t *testing.T, dev, witness hal.Device, far *netlab.PacketSocket) (got bool) {
	packet := netiftest.PacketFor(dev.Info().MAC, 100, hal.Meta{})
	copy(packet[atEtherType:], "\x08\x00\x45")
	copy(packet[atIPv4Dst:], four.AsSlice())
	isProbe := func(p []byte) bool { return bytes.Equal(p, packet) }
	for range 2 {
		if err := far.Send(packet); err != nil {
			t.Fatal(err)
		}
	}
	receiveOf(t, witness, 2, isProbe)
	rxAll(t, dev, func(_ byte, p []byte) { got = got || isProbe(p) })
	return got
}
