package netconf

import (
	"fmt"
	"net/netip"
	"slices"
	"syscall"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv6"
)

// forward makes the host a router. Each interface then joins the group of all routers, and draws a
// random delay for its next report. SetForwardingDefaultAndAllNICs visits the interfaces in the
// order of a Go map. So forward first enables them one by one, and a simulated router draws the
// same delays in each run.
func (m *Manager) forward() error {
	for _, p := range []tcpip.NetworkProtocolNumber{ipv4.ProtocolNumber, ipv6.ProtocolNumber} {
		for id := range len(m.interfaces) + 1 {
			if _, err := m.st.SetNICForwarding(tcpip.NICID(gv.Loopback+id), p, true); err != nil {
				return gv.Errno(err)
			}
		}
		if err := m.st.SetForwardingDefaultAndAllNICs(p, true); err != nil {
			return gv.Errno(err)
		}
	}
	for _, i := range m.interfaces {
		if err := i.acceptAny(); err != nil {
			m.cfg.Log.Warn("packets that arrive on an interface are not forwarded", "host", m.cfg.Name, "err", err)
		}
	}
	return nil
}

// acceptAny asks the device to deliver the packets for other hosts too. A device that has the
// kernel's MAC address refuses.
func (i *iface) acceptAny() error {
	i.anyAddr = true
	err := i.steer()
	i.anyAddr = err == nil
	return err
}

// updateForwarding tells each bridge whether gVisor forwards the packets of its interface. foreign
// is true if the program's code uses the stack. That code may have changed the forwarding, and may
// have added filters that change addresses. So with foreign set, no address counts as the host's
// own.
func (m *Manager) updateForwarding(foreign bool) {
	m.foreignFilters = foreign
	isOwn := m.hasAddress
	if foreign {
		isOwn = nil
	}
	for _, i := range m.interfaces {
		i.bridge.SetForwarding(i.forwards(ipv4.ProtocolNumber) || i.forwards(ipv6.ProtocolNumber), isOwn)
	}
}

// forwards reports whether gVisor forwards the packets of a protocol that arrive on the interface.
func (i *iface) forwards(p tcpip.NetworkProtocolNumber) bool {
	ep, err := i.m.st.GetNetworkEndpoint(i.id, p)
	return err == nil && iplayer.Forwards(ep)
}

// MarkForeign must be called after the program's own code has used gVisor's stack: see
// updateForwarding.
func (m *Manager) MarkForeign() { m.updateForwarding(true) }

// IsForwarded reports whether the host forwards a received packet with this destination to another
// host. Filters of foreign code may redirect such a packet to this host, so IsForwarded returns
// false if such filters may exist.
func (m *Manager) IsForwarded(dst netip.Addr) bool {
	return !m.foreignFilters && !m.hasAddress(dst) &&
		slices.ContainsFunc(m.interfaces, func(i *iface) bool { return i.forwards(gv.Protocol(dst)) })
}

// AcceptAny asks the devices to deliver packets for any address, so that the host can intercept
// them. It fails with EOPNOTSUPP if no device can do that, or if the host forwards such packets
// itself. The next Apply gives the point-to-point links default routes.
func (m *Manager) AcceptAny() error {
	var errs []error
	for _, i := range m.interfaces {
		if i.forwards(ipv4.ProtocolNumber) || i.forwards(ipv6.ProtocolNumber) {
			return fmt.Errorf("%w: the host forwards packets to other hosts itself", syscall.EOPNOTSUPP)
		}
		if err := i.acceptAny(); err != nil {
			errs = append(errs, err)
		}
	}
	switch {
	case len(m.interfaces) == 0:
		return fmt.Errorf("%w: the host has no interface", syscall.EOPNOTSUPP)
	case len(errs) == len(m.interfaces):
		return fmt.Errorf("%w: %w", syscall.EOPNOTSUPP, errs[0])
	}
	for _, err := range errs {
		m.cfg.Log.Warn("packets to other hosts are not intercepted on an interface", "host", m.cfg.Name, "err", err)
	}
	m.intercepts = true
	return nil
}
