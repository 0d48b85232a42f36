package packet

import (
	"fmt"
	"net/netip"
	"slices"
	"time"

	"golang.org/x/sys/unix"
)

// checkForwarding refuses the addresses whose packets the kernel would copy to another network.
// It checks only new ones, so that a later change of the machine doesn't keep the host from
// joining a group. The caller holds d.mu.
func (d *device) checkForwarding(addrs []netip.Addr) error {
	known := map[netip.Addr]bool{}
	for _, a := range d.ownAddrs {
		known[a] = true
	}
	added := slices.DeleteFunc(slices.Clone(addrs), func(a netip.Addr) bool { return known[a] })
	if problem := d.forwardingProblem(added); problem != "" {
		return fmt.Errorf("packet: %s: %w", problem, unix.EADDRNOTAVAIL)
	}
	return nil
}

// pauseCheckInterval is how often a paused device looks for a remedy that the kernel hasn't announced.
const pauseCheckInterval = time.Second

// updatePause makes the device receive nothing while the kernel copies our packets to another
// network. No handshake completes then, so no new client sends its data. Failing the device would be
// final, although the machine may only be waiting for its DHCP lease. The caller holds d.mu.
func (d *device) updatePause() {
	was := d.paused
	d.paused = d.forwardingProblem(d.ownAddrs)
	if (was == "") != (d.paused == "") && d.filter(d.rules) != nil {
		d.paused = was // the next check tries again
	} else if d.paused == "" {
		return
	}
	if d.pauseCheck == nil {
		d.pauseCheck = time.AfterFunc(pauseCheckInterval, d.routingChanged)
	} else {
		d.pauseCheck.Reset(pauseCheckInterval)
	}
}

// pauseReason returns hal.Info.Paused.
func (d *device) pauseReason() string {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.paused
}

// forwardingProblem returns "", unless the kernel forwards the packets for one of addrs out of
// another interface. The caller holds d.mu.
func (d *device) forwardingProblem(addrs []netip.Addr) string {
	if len(addrs) == 0 || d.mac != d.kernel { // the kernel ignores frames to another MAC address
		return ""
	}
	detour, found := d.forwarding.FindDetour(d.routedIndex(), addrs)
	if !found {
		return ""
	}
	return fmt.Sprintf("the kernel forwards a copy of each packet for %v from %s to %s: "+
		"sysctl -w %s=0, or give the host its own MAC address with mac=, or ip route add blackhole %[1]v",
		detour.Addr, detour.In, detour.Out, sysctlName(detour.Setting))
}

// routedIndex returns the interface at which the kernel's routing sees our packets arrive. For a
// member of a bridge or bond, that is the bridge or bond.
func (d *device) routedIndex() int {
	link, err := d.nl.LinkByIndex(d.index)
	if err != nil || link.Attrs().MasterIndex == 0 {
		return d.index
	}
	if master, err := d.nl.LinkByIndex(link.Attrs().MasterIndex); err == nil && master.Type() != "vrf" {
		return master.Attrs().Index
	}
	return d.index
}
