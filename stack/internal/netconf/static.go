package netconf

import (
	"fmt"
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// addStatic adds a configured address to gVisor, and checks whether another host has it. The device
// must know the address already, and Ready must expect it.
func (i *iface) addStatic(p netip.Prefix) error {
	mayUse := i.claim(p.Addr())
	if !mayUse {
		return nil
	}
	if err := i.m.st.AddProtocolAddress(i.id, gv.ProtocolAddress(p), stack.AddressProperties{}); err != nil {
		return fmt.Errorf("address %v: %w", p, gv.Errno(err))
	}
	switch {
	case p.Addr().Is6(): // ndp announces the address after gVisor's check, if any
	case i.checksIPv4:
		i.checkDuplicate(requirement{nic: i.id, kind: needAddress, addr: p.Addr()})
	default:
		i.announce(p.Addr())
	}
	return nil
}

// expectStatic makes Ready wait for the check of a configured address, if it gets one.
func (i *iface) expectStatic(a netip.Addr) {
	if a.Is6() || i.checksIPv4 {
		i.m.readiness.expect(requirement{nic: i.id, kind: needAddress, addr: a})
	}
}

// SetAddrs replaces the configured addresses of an interface with addrs, which it keeps. Ready then
// waits for the checks of the new ones. An address that was found to be a duplicate counts as new.
// If the device refuses an address, nothing changes. The caller must call Apply next.
func (m *Manager) SetAddrs(nic tcpip.NICID, addrs []netip.Prefix) error {
	i := m.interfaceOf(nic)
	if i.failed != nil {
		return i.failed
	}
	listed, taken, inUse := i.cfg.Addrs, i.taken, i.configured()
	removed, added := without(inUse, addrs), without(addrs, inUse)
	for _, p := range slices.Concat(removed, added) {
		if i.isAssigned(p.Addr()) {
			return fmt.Errorf("address %v comes from DHCP or SLAAC, so it can be neither added nor removed", p.Addr())
		}
	}
	i.cfg.Addrs, i.taken = addrs, nil
	if err := i.steer(); err != nil {
		i.cfg.Addrs, i.taken = listed, taken
		i.resteer()
		return err
	}
	i.has6 = i.has6 || hasIPv6(addrs)

	// The checks of the old addresses may be all that Ready waits for, and the new checks may fail
	// at once. So Ready waits for this function too.
	change := requirement{kind: needStart}
	m.readiness.expect(change)
	defer m.readiness.satisfy(change)
	for _, p := range without(listed, without(inUse, removed)) {
		m.readiness.forget(i.id, p.Addr())
	}
	m.readiness.reopen()

	for _, p := range removed {
		i.removeAddress(p.Addr())
		if !i.isStatic(p.Addr()) { // otherwise only the length of its prefix has changed
			i.unclaim(p.Addr())
			m.loseAddress(p.Addr())
		}
	}
	for _, p := range added {
		i.expectStatic(p.Addr())
		if err := i.addStatic(p); err != nil {
			return err
		}
	}
	return nil
}

// isStatic reports whether a is among the configured addresses.
func (i *iface) isStatic(a netip.Addr) bool {
	return slices.ContainsFunc(i.cfg.Addrs, func(p netip.Prefix) bool { return p.Addr() == a })
}

// isAssigned reports whether a is the address of the DHCP lease, or a generated one.
func (i *iface) isAssigned(a netip.Addr) bool {
	if l := i.lease(); l != nil && l.Addr.Addr() == a {
		return true
	}
	return slices.ContainsFunc(i.auto, func(auto autoAddr) bool { return auto.Addr() == a })
}

func hasIPv6(addrs []netip.Prefix) bool {
	return slices.ContainsFunc(addrs, func(p netip.Prefix) bool { return p.Addr().Is6() })
}

// without returns the prefixes of list that are not in others.
func without(list, others []netip.Prefix) []netip.Prefix {
	isOther := make(map[netip.Prefix]bool, len(others))
	for _, p := range others {
		isOther[p] = true
	}
	return slices.DeleteFunc(slices.Clone(list), func(p netip.Prefix) bool { return isOther[p] })
}
