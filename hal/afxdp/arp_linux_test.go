package afxdp

import (
	"net/netip"
	"testing"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
)

// Before a host takes an address, as a DHCP client does, it probes whether another host has it.
// It has no address yet, so the reply has the target 0.0.0.0 (RFC 5227). That reply must reach
// us as well as the kernel.
func TestAnswerToProbe(t *testing.T) {
	c := variant{}.cable(t)
	dev := c.open(t, "")
	if err := hal.SetLocal(dev, hal.Local{Addrs: []netip.Addr{far4}}); err != nil { // the address of the kernel at the far end
		t.Fatal(err)
	}
	in, mac := receive(t, dev), dev.Info().MAC
	p := ether(hal.Broadcast, iphdr.EtherARP, arp(1, far4.String())...)
	copy(p[6:], mac[:])
	copy(p[hal.EthernetHeaderLen+8:], append(mac[:], 0, 0, 0, 0)) // the sender, without an IP address
	_, tx := firstQueue(t, dev)
	if !send(t, tx, p) {
		t.Fatal("not sent")
	}
	in.await(t, "the answer of the kernel at the far end", func(f []byte) bool {
		sender := hal.EthernetHeaderLen + 14
		return len(f) >= sender+4 && string(f[12:14]) == "\x08\x06" && f[hal.EthernetHeaderLen+7] == arpReply &&
			[4]byte(f[sender:]) == far4.As4()
	})
}
