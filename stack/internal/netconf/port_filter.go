package netconf

import (
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"syscall"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// An interface with a port filter (sharedaddr.PortFilter) has the kernel's addresses, and receives
// only some of their ports. The kernel receives the packets for all other ports, so without the
// checks in this file a socket on such a port would wait in silence.

// dnsPort is the port of name servers (RFC 1035, section 4.2).
const dnsPort = 53

// HasPortFilter reports whether any interface has a port filter.
func (m *Manager) HasPortFilter() bool { return m.hasPortFilter }

func (i *iface) hasPortFilter() bool { return len(i.filteredPorts) > 0 }

// filtersOut reports whether the interface has a port filter that does not pass a port.
func (i *iface) filtersOut(proto tcpip.TransportProtocolNumber, port uint16) bool {
	passed := hal.Port{Proto: uint8(proto), Number: port}
	return i.hasPortFilter() && !slices.Contains(i.filteredPorts, passed)
}

// isKernelPort implements iplayer.Wrapper.IsKernelPort.
func (m *Manager) isKernelPort(nic tcpip.NICID, port uint16) bool {
	i := m.interfaceOf(nic)
	return i != nil && i.filtersOut(header.UDPProtocolNumber, port)
}

// CheckReplies returns an error that wraps ENETUNREACH if a port filter keeps the replies of a peer
// from a socket. from is the socket's address, whose port is 0 if the socket is not bound.
//
// A UDP socket may expect no reply, so it only causes a warning, unless the peer is a name server.
func (m *Manager) CheckReplies(proto tcpip.TransportProtocolNumber, from, to tcpip.FullAddress) error {
	mayLose := slices.ContainsFunc(m.interfaces, func(i *iface) bool { return i.filtersOut(proto, from.Port) })
	mayBeOneWay := proto == header.UDPProtocolNumber && to.Port != dnsPort
	if !mayLose || mayBeOneWay && m.warnedOfReplies {
		return nil
	}
	i := m.egress(from, to)
	if i == nil || !i.filtersOut(proto, from.Port) {
		return nil
	}
	if !mayBeOneWay {
		return fmt.Errorf("the port filter of %s leaves the replies to the kernel (replace filter= by --addr kernel): %w",
			i.cfg.Name, syscall.ENETUNREACH)
	}
	m.warnedOfReplies = true
	i.log(slog.LevelWarn, "the port filter leaves the replies to a UDP socket to the kernel: replace filter= by --addr kernel",
		"to", m.AddrPort(to))
	return nil
}

// egress returns the interface through which a packet is sent, or nil if it has no route or stays
// in the host.
func (m *Manager) egress(from, to tcpip.FullAddress) *iface {
	peer := gv.IP(to.Addr).Unmap()
	if !peer.IsValid() || m.hasAddress(peer) {
		return nil
	}
	source := tcpip.Address{}
	if own := gv.IP(from.Addr).Unmap(); own.IsValid() && !own.IsUnspecified() {
		source = gv.Address(own)
	}
	route, err := m.st.FindRoute(to.NIC, source, gv.Address(peer), gv.Protocol(peer), false)
	if err != nil {
		return nil
	}
	defer route.Release()
	return m.interfaceOf(route.NICID())
}

// WarnIfFiltered logs a warning for each port filter that keeps clients from a server's socket.
func (m *Manager) WarnIfFiltered(proto tcpip.TransportProtocolNumber, at netip.AddrPort) {
	name := "tcp"
	if proto == header.UDPProtocolNumber {
		name = "udp"
	}
	for _, i := range m.interfaces {
		if i.filtersOut(proto, at.Port()) && (at.Addr().IsUnspecified() || m.Owner(at.Addr()) == i.id) {
			i.log(slog.LevelWarn, "the port filter passes no client to this port: add the port to filter=, or replace filter= by --addr kernel",
				"port", fmt.Sprintf("%s/%d", name, at.Port()))
		}
	}
}
