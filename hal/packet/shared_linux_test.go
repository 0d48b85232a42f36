package packet

import (
	"errors"
	"net/netip"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/internal/netiftest"
	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr"
)

func TestSharedAddr(t *testing.T) {
	for _, keys := range []string{"", "&queues=3", "&ring"} {
		t.Run(keys, func(t *testing.T) {
			t.Parallel()
			ours, theirs := cable(t)
			link := netiftest.OpenShared(t, ours, "packet:veth0?addr=kernel"+keys, theirs.PacketSocket(t, "veth0"))
			link.CheckRefusals()
			link.CheckChanges()
			link.CheckFilter()
		})
	}
}

// The kernel charges the old filter and the new one to the socket while it replaces a filter.
func TestSharedAddrLimits(t *testing.T) {
	for _, c := range []struct {
		optmem       string
		fit, tooMany int
	}{{"131072", 3600, 4000}, {"20480", 450, 1000}} {
		ours, theirs := cable(t)
		if ours.Command("sysctl", "-w", "net.core.optmem_max="+c.optmem).Run() != nil {
			t.Skip("this kernel has one net.core.optmem_max for all namespaces")
		}
		link := netiftest.OpenShared(t, ours, "packet:veth0?addr=kernel&queues=2", theirs.PacketSocket(t, "veth0"))
		link.CheckLimit(c.fit, c.tooMany)
		link.CheckLimit(c.fit-1, c.tooMany)
	}
}

func TestSharedAddrRefusals(t *testing.T) {
	ours, _ := cable(t)
	if _, shares := sharedaddr.Of(netiftest.Open(t, ours, "packet:veth0")); shares {
		t.Error("a device without addr=kernel shares the kernel's addresses")
	}
	_, err := hal.Open(netiftest.SpecIn(ours, "packet:veth0?addr=kernel&mac=02:00:00:00:07:07"))
	if !errors.Is(err, hal.ErrSpec) {
		t.Errorf("with mac=: %v, want ErrSpec", err)
	}
	_, err = hal.Open(netiftest.SpecIn(ours, "packet:veth0?ignore-conntrack"))
	if !errors.Is(err, hal.ErrSpec) {
		t.Errorf("ignore-conntrack without addr=kernel: %v, want ErrSpec", err)
	}
	if !netiftest.Open(t, ours, "packet:veth0?addr=kernel&ignore-conntrack").(sharedaddr.Tap).IgnoresTracking() {
		t.Error("ignore-conntrack has no effect")
	}
	ours.Run("ip", "link", "add", "br0", "up", "type", "bridge")
	_, err = hal.Open(netiftest.SpecIn(ours, "packet:br0?addr=kernel&ignore-conntrack"))
	if !errors.Is(err, unix.EINVAL) {
		t.Errorf("ignore-conntrack on a bridge: %v, want EINVAL", err)
	}
	ours.Run("ip", "link", "set", "veth0", "arp", "off")
	_, err = hal.Open(netiftest.SpecIn(ours, "packet:veth0?addr=kernel"))
	if !errors.Is(err, hal.ErrNotSupported) {
		t.Errorf("without ARP: %v, want ErrNotSupported", err)
	}
}

func TestSharedAddrFailsWhenMACChanges(t *testing.T) {
	ours, _ := cable(t)
	dev := netiftest.Open(t, ours, "packet:veth0?addr=kernel")
	sleeper, err := hal.NewSleeper(dev)
	if err != nil {
		t.Fatal(err)
	}
	defer sleeper.Close()
	ours.Run("ip", "link", "set", "veth0", "address", "02:00:00:00:07:08")
	rx, _ := netiftest.Queues(t, dev)
	if err := netiftest.ReceiveUntilError(rx, sleeper); !errors.Is(err, unix.EADDRNOTAVAIL) {
		t.Errorf("Rx: %v, want EADDRNOTAVAIL", err)
	}
}

// A listener for all addresses has a port of each family. Those of a family without an address leave their room to the others.
func TestPortsWithoutAddressTakeNoRoom(t *testing.T) {
	shared := sharedRules{addrs: []netip.Addr{four}}
	for port := range uint16(3000) {
		for _, addr := range []netip.Addr{netip.IPv4Unspecified(), netip.IPv6Unspecified()} {
			shared.ports = append(shared.ports, netip.AddrPortFrom(addr, port))
		}
	}
	if n := len(filterRules{shared: &shared}.compile()); n > unix.BPF_MAXINSNS {
		t.Errorf("the filter for 3,000 listeners has %d instructions", n)
	}
}

// The numbers of a closed device's descriptors may belong to other sockets.
func TestClosedDeviceRefusesChanges(t *testing.T) {
	dev, _ := openOnCable(t, Config{sharesAddr: true})
	dev.Close()
	if err := dev.(sharedaddr.Device).SetPorts(nil); err != hal.ErrClosed {
		t.Errorf("SetPorts: %v, want ErrClosed", err)
	}
	if err := hal.SetLocal(dev, hal.Local{}); err != hal.ErrClosed {
		t.Errorf("SetLocal: %v, want ErrClosed", err)
	}
}
