//go:build dpdk && cgo && linux

package dpdk

import (
	"fmt"
	"os/exec"
	"testing"

	"github.com/vishvananda/netlink"
	"golang.org/x/sys/unix"

	"github.com/ringtail-net/ringtail/hal/haltest"
	"github.com/ringtail-net/ringtail/hal/internal/netif"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
	"github.com/ringtail-net/ringtail/internal/testutil/testenv"
)

// needKernel skips a test that needs DPDK and interfaces of the kernel.
func needKernel(t testing.TB) {
	t.Helper()
	needDPDK(t)
	testenv.Need(t, "dpdk", netlab.Available())
}

// DPDK's own TAP, against the kernel.
func TestTap(t *testing.T) {
	needKernel(t)
	ns := netlab.New(t).Namespace("tap")
	haltest.Run(t, func(t *testing.T) haltest.Link {
		n := number()
		dev := openSpec(t, "dpdk:net_tap%d?iface=rt%d&netns=%s", n, n, ns.Path())
		return haltest.Link{Dev: dev, Far: ns.PacketSocket(t, fmt.Sprintf("rt%d", n))}
	})
}

// A port gets its MTU before it is started, because many NICs refuse a change while they run
// (EBUSY). The kernel reports the order for a TAP: its interface is up from the start on.
func TestMTUBeforeStart(t *testing.T) {
	needKernel(t)
	ns := netlab.New(t).Namespace("mtu")
	updates, done := make(chan netlink.LinkUpdate, 64), make(chan struct{})
	defer close(done)
	if err := netif.InNetNS(ns.Path(), func() error { return netlink.LinkSubscribe(updates, done) }); err != nil {
		t.Fatal(err)
	}
	n := number()
	openSpec(t, "dpdk:net_tap%d?iface=rt%d&netns=%s&mtu=1400", n, n, ns.Path())
	for u := range updates {
		if a := u.Attrs(); a.Name == fmt.Sprintf("rt%d", n) && a.RawFlags&unix.IFF_UP != 0 {
			if a.MTU != 1400 {
				t.Errorf("the port was started with an MTU of %d, want 1400", a.MTU)
			}
			return
		}
	}
}

// veth creates a pair of kernel interfaces for one device.
func veth(t *testing.T, a, b *netlab.Namespace, lab *netlab.Lab) (name string) {
	name = fmt.Sprintf("v%d", number())
	lab.Veth(netlab.Port{NS: a, Name: name}, netlab.Port{NS: b, Name: name})
	a.InOrder(name)
	b.InOrder(name)
	t.Cleanup(func() { // t may be a subtest of the test that owns the lab
		if out, err := exec.Command("ip", "-n", a.Name(), "link", "del", name).CombinedOutput(); err != nil {
			t.Errorf("ip link del %s: %v: %s", name, err, out)
		}
	})
	return name
}

// Interfaces of the kernel, by packet sockets and by AF_XDP.
func TestInterfaces(t *testing.T) {
	needKernel(t)
	for _, kind := range []string{"af_packet", "af_xdp"} {
		t.Run(kind, func(t *testing.T) {
			lab := netlab.New(t)
			a, b := lab.Namespace("a"), lab.Namespace("b")
			haltest.Run(t, func(t *testing.T) haltest.Link {
				name := veth(t, a, b, lab)
				dev := openSpec(t, "dpdk:net_%s%d?iface=%s&netns=%s", kind, number(), name, a.Path())
				return haltest.Link{Dev: dev, Far: b.PacketSocket(t, name)}
			})
		})
	}
}
