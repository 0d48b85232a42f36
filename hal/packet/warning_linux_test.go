package packet

import (
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
)

// waitForWarning waits until the warning of a device contains want, or is empty if want is.
func waitForWarning(t *testing.T, dev hal.Device, want string) {
	t.Helper()
	for end := netiftest.Deadline(); ; time.Sleep(time.Millisecond) {
		got := dev.Info().Warning
		if strings.Contains(got, want) && (got == "") == (want == "") {
			return
		}
		if time.Now().After(end) {
			t.Fatalf("the device has the warning %q, want %q", got, want)
		}
	}
}

// The agents of cloud images give a machine's further addresses to the kernel, at any time.
func TestWarnsWhenKernelTakesAddress(t *testing.T) {
	ours, _ := cable(t)
	ours.Run("ip", "route", "add", "local", "10.78.0.8/30", "dev", "veth0", "proto", "66")
	fact := facts(t, ours, "packet:veth0")["the kernel's addresses"]
	if !strings.Contains(fact.Warning, "10.78.0.8/30") || fact.Problem != "" {
		t.Errorf("with a local route: %+v", fact)
	}
	if fact := facts(t, ours, "packet:veth0?addr=kernel")["the kernel's addresses"]; fact.Warning != "" {
		t.Errorf("with a local route and shared addresses: %+v", fact)
	}

	dev := netiftest.Open(t, ours, "packet:veth0")
	addrs := []netip.Addr{netip.MustParseAddr("10.78.0.9"), netip.MustParseAddr("fd78::9"), netip.MustParseAddr("fe80::9")}
	if err := hal.SetLocal(dev, hal.Local{Addrs: addrs}); err != nil {
		t.Fatal(err)
	}
	if got := dev.Info().Warning; !strings.Contains(got, "--addr kernel") {
		t.Fatalf("at the start the device has the warning %q", got)
	}
	for _, step := range []struct{ command, want string }{
		{"ip route del local 10.78.0.8/30 dev veth0", ""},
		{"ip address add 10.78.0.9/24 dev veth0", "10.78.0.9"},
		{"ip address del 10.78.0.9/24 dev veth0", ""},
		{"ip address add fd78::9/64 dev veth0 nodad", "fd78::9"},
		{"ip address add fe80::9/64 dev lo nodad; ip address del fd78::9/64 dev veth0", ""}, // a link-local address of another link
		{"ip address add 10.78.0.9/32 dev lo", "10.78.0.9"},
		{"ip route add local 10.79.0.0/24 dev lo", "10.78.0.9"}, // of another interface
	} {
		ours.Run("sh", "-c", step.command)
		waitForWarning(t, dev, step.want)
	}
	if fact := facts(t, ours, "packet:veth0")["the kernel's addresses"]; fact.Warning != "" {
		t.Errorf("without a local route: %+v", fact)
	}
}

func TestWarnsOfOtherSubnet(t *testing.T) {
	ours, _ := cable(t)
	const onlyHostAddr = "ip address flush dev veth0 scope global; ip address add 10.78.0.1/32 dev veth0"
	for _, c := range []struct{ command, addrs, want string }{
		{"true", "10.78.0.2", ""},
		{"true", "10.9.0.2 fd78::2", ""},
		{"true", "10.9.0.2 fe80::2", "10.9.0.2 is outside the subnet of veth0"},
		{"true", "fd09::2", "pick a free address in fd78::/64"},
		{"ip address add 10.9.0.1/24 dev veth0", "10.9.0.2", ""},
		{"ip address del fd78::1/64 dev veth0", "fd09::2", ""},
		{onlyHostAddr, "10.9.0.2", ""},
	} {
		netiftest.Shell(ours, c.command)
		dev := netiftest.Open(t, ours, "packet:veth0")
		var local hal.Local
		for addr := range strings.FieldsSeq(c.addrs) {
			local.Addrs = append(local.Addrs, netip.MustParseAddr(addr))
		}
		err := hal.SetLocal(dev, local)
		if got := dev.Info().Warning; err != nil || !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%s, after %s: the warning is %q (%v), want %q", c.addrs, c.command, got, err, c.want)
		}
		dev.Close()
	}
}

func TestWarnsOfForwarding(t *testing.T) {
	ours, _ := cable(t)
	ours.Run("sysctl", "-qw", "net.ipv4.ip_forward=1", "net.ipv4.conf.veth0.proxy_arp=1")
	for _, remedy := range []string{"veth0.forwarding=0", "veth0.proxy_arp=0", "--addr kernel"} {
		waitForWarning(t, netiftest.Open(t, ours, "packet:veth0"), remedy)
	}
	waitForWarning(t, netiftest.Open(t, ours, "packet:veth0?mac=02:00:00:00:07:07"), "")
	waitForWarning(t, netiftest.Open(t, ours, "packet:veth0?addr=kernel"), "")
}

// A netlink socket that overflows loses notifications, so the device then reads the kernel's state again.
func TestLostNotifications(t *testing.T) {
	ours, _ := cable(t)
	dev := netiftest.Open(t, ours, "packet:veth0").(*device)
	if err := dev.SetLocal(hal.Local{Addrs: []netip.Addr{four}}); err != nil {
		t.Fatal(err)
	}
	dev.watch.Close()
	netiftest.Shell(ours, "ip link set veth0 mtu 1400; ip address add 10.78.0.2/24 dev veth0")
	dev.notificationsLost()
	before := dev.Info()
	if before.MTU != 1400 || !strings.Contains(before.Warning, "10.78.0.2") {
		t.Errorf("the device has the MTU %d and the warning %q", before.MTU, before.Warning)
	}

	// A closed device has no socket in the interface's namespace, and must not ask another namespace.
	dev.Close()
	ours.Run("ip", "link", "set", "veth0", "mtu", "1300")
	dev.notificationsLost()
	ours.Do(func() error { dev.updateLink(); return nil }) // here the index would find an interface
	if after := dev.Info(); after.Warning != before.Warning || after.MTU != before.MTU {
		t.Errorf("after Close the device has the MTU %d and the warning %q", after.MTU, after.Warning)
	}
}
