package steer

import (
	"iter"
	"net/netip"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// ExpectReplies is called before a dial, whose replies may arrive at other cores: at least that of ARP.
func (m *Member) ExpectReplies() {
	if !m.isAlone() {
		m.awaitsOthers.Store(true)
	}
}

// ArrivesHere reports whether the packets of a connection through an interface arrive at this core. If the device does not report
// that, a hash decides, so no two cores prefer the same addresses.
func (m *Member) ArrivesHere(id stack.TransportEndpointID, nic tcpip.NICID) bool {
	if m.isAlone() {
		return true
	}
	g, n, core := m.group, len(m.group.members), -1
	if d := g.deviceOf(nic); d != nil && d.queues >= n {
		if s, ok := hal.As[hal.Spreader](d.Device); ok {
			core = s.QueueOf(netip.AddrPortFrom(gv.IP(id.RemoteAddress), id.RemotePort), netip.AddrPortFrom(gv.IP(id.LocalAddress), id.LocalPort))
		}
	}
	if core < 0 {
		core = int(g.hints.hash(id) % uint64(n))
	}
	return core%n == m.index
}

// Ports returns some random ports for a dial from an address, which may be empty. The replies arrive at this core, and none of
// its connections to that peer has the port. There are none if the host has one core, or no route.
func (m *Member) Ports(from tcpip.Address, to tcpip.FullAddress) iter.Seq[uint16] {
	return func(yield func(uint16) bool) {
		if m.isAlone() {
			return
		}
		peer := gv.IP(to.Addr)
		r, err := m.st.FindRoute(to.NIC, from, gv.Address(peer), gv.Protocol(peer), false)
		if err != nil {
			return
		}
		id, nic := stack.TransportEndpointID{LocalAddress: r.LocalAddress(), RemoteAddress: r.RemoteAddress(), RemotePort: to.Port}, r.OutgoingNIC()
		r.Release()
		first, last := m.st.PortRange()
		for range 32 * len(m.group.members) {
			id.LocalPort = first + uint16(m.st.InsecureRNG().Intn(int(last-first)+1))
			if m.ArrivesHere(id, nic) && !m.core.HasFlow(id) && m.st.FindTransportEndpoint(gv.Protocol(peer), tcp.ProtocolNumber, id, nic) == nil &&
				!yield(id.LocalPort) {
				return
			}
		}
	}
}
