//go:build dpdk && cgo && linux

package dpdk

import (
	"bytes"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/testutil/netlab"
)

// awaitPacket receives until a packet arrives. The kernel sends some of its own.
func awaitPacket(t *testing.T, d hal.Device, rx hal.RxQueue, packet []byte) {
	t.Helper()
	for {
		if p, _ := nextPacket(t, d, rx); bytes.Equal(p, packet) {
			return
		}
	}
}

// The kernel may write to all buffers of AF_XDP. If it refused some, each of them would be lost
// on its first use, and the port would receive nothing after as many packets.
func TestXDPUsesAllBuffers(t *testing.T) {
	needKernel(t)
	lab := netlab.New(t)
	a, b := lab.Namespace("a"), lab.Namespace("b")
	name := veth(t, a, b, lab)
	d := openSpec(t, "dpdk:net_af_xdp%d?iface=%s&netns=%s", number(), name, a.Path())
	far := b.PacketSocket(t, name)
	rx, _, err := d.Queue(0)
	if err != nil {
		t.Fatal(err)
	}
	buffers, before := d.(*device).buffers(), d.(*device).pool.used()
	for i := range 2 * buffers {
		if err := far.Send(numbered(i)); err != nil {
			t.Fatal(err)
		}
		awaitPacket(t, d, rx, numbered(i))
	}
	// The buffers of the last call are still on loan.
	if after := d.(*device).pool.used(); after > before+rxLoans {
		t.Errorf("%d of %d buffers are in use after %d packets, and %d were before", after, buffers, 2*buffers, before)
	}
}

// A packet of the MTU fits a buffer, besides the room that DPDK and the kernel reserve.
func TestXDPReceivesPacketsOfTheMTU(t *testing.T) {
	needKernel(t)
	lab := netlab.New(t)
	a, b := lab.Namespace("a"), lab.Namespace("b")
	name := veth(t, a, b, lab)
	a.Run("ip", "link", "set", name, "mtu", "3400")
	b.Run("ip", "link", "set", name, "mtu", "3400")
	d := openSpec(t, "dpdk:net_af_xdp%d?iface=%s&netns=%s", number(), name, a.Path())
	rx, _, err := d.Queue(0)
	if err != nil {
		t.Fatal(err)
	}
	packet, _ := segment(make([]byte, 3400-40), 0)
	if err := b.PacketSocket(t, name).Send(packet); err != nil {
		t.Fatal(err)
	}
	awaitPacket(t, d, rx, packet)
}
