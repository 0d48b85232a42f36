package stack

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"
	"syscall"
)

// interfaceOfZone returns the interface that a zone names, the first one if the zone is empty, or
// nil. A zone is the name of an interface, or that name without its driver: rt0 for tap:rt0.
func (h *Host) interfaceOfZone(zone string) *iface {
	var short *iface
	for _, i := range h.interfaces {
		if zone == "" || zone == i.name {
			return i
		}
		if _, target, _ := strings.Cut(i.name, ":"); zone == target && short == nil {
			short = i
		}
	}
	return short
}

// hasUnknownZone reports whether the zone of a link-local address is none of the host's interfaces.
func (h *Host) hasUnknownZone(ip netip.Addr) bool {
	return ip.Zone() != "" && (ip.IsLinkLocalUnicast() || ip.IsLinkLocalMulticast()) && h.interfaceOfZone(ip.Zone()) == nil
}

// errZone returns the error for an address with an unknown zone. It wraps number, which Linux
// returns for the call.
func (h *Host) errZone(ip netip.Addr, number syscall.Errno) error {
	if ip.Zone() == "" {
		return number // a host without interfaces
	}
	var known []string
	for _, i := range h.interfaces {
		if _, target, _ := strings.Cut(i.name, ":"); target != "" && h.interfaceOfZone(target) == i {
			known = append(known, target)
		} else {
			known = append(known, i.name)
		}
	}
	return fmt.Errorf("unknown zone %q (known: %s): %w", ip.Zone(), cmp.Or(strings.Join(known, ", "), "none"), number)
}
