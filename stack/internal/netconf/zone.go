package netconf

import (
	"cmp"
	"fmt"
	"net/netip"
	"strings"
	"syscall"

	"gvisor.dev/gvisor/pkg/tcpip"
)

// interfaceOfZone returns the interface that a zone names, the first one if the zone is empty, or
// nil. A zone is the name of an interface, or that name without its driver: rt0 for tap:rt0.
func (m *Manager) interfaceOfZone(zone string) *iface {
	var short *iface
	for _, i := range m.interfaces {
		if zone == "" || zone == i.cfg.Name {
			return i
		}
		if _, target, _ := strings.Cut(i.cfg.Name, ":"); zone == target && short == nil {
			short = i
		}
	}
	return short
}

// errZone returns the error for an address with an unknown zone. It wraps number, which Linux
// returns for the call.
func (m *Manager) errZone(ip netip.Addr, number syscall.Errno) error {
	if ip.Zone() == "" {
		return number // a host without interfaces
	}
	var known []string
	for _, i := range m.interfaces {
		if _, target, _ := strings.Cut(i.cfg.Name, ":"); target != "" && m.interfaceOfZone(target) == i {
			known = append(known, target)
		} else {
			known = append(known, i.cfg.Name)
		}
	}
	return fmt.Errorf("unknown zone %q (known: %s): %w", ip.Zone(), cmp.Or(strings.Join(known, ", "), "none"), number)
}

// CheckZone returns an error that wraps number if ip is a link-local address whose zone names no interface.
func (m *Manager) CheckZone(ip netip.Addr, number syscall.Errno) error {
	if ip.Zone() == "" || !ip.IsLinkLocalUnicast() && !ip.IsLinkLocalMulticast() {
		return nil
	}
	_, err := m.Zone(ip, number)
	return err
}

// Zone returns the interface that the zone of ip names, or the first interface if ip has no zone. If there is no such
// interface, the error wraps number.
func (m *Manager) Zone(ip netip.Addr, number syscall.Errno) (tcpip.NICID, error) {
	if i := m.interfaceOfZone(ip.Zone()); i != nil {
		return i.id, nil
	}
	return 0, m.errZone(ip, number)
}
