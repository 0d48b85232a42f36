package packet

import (
	"fmt"
	"net/netip"
	"slices"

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
