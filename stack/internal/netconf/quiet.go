package netconf

import (
	"time"

	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"
)

// quietStart is how long a host that is not ready ignores packets to closed ports. The address checks take up to five
// seconds. The limit is for a host that waits in vain for a router or a DHCP server.
const quietStart = 10 * time.Second

// startQuietly makes the host ignore segments and datagrams to closed ports until it is ready. A service listens only then,
// so a reset or an ICMP error would refuse its clients at every restart. A client that gets no answer repeats its SYN.
// Simulations, wires in memory and hosts without the address check answer at once.
func (m *Manager) startQuietly() {
	if !m.shared.quiet {
		return
	}
	ignores := func(id stack.TransportEndpointID, pkt *stack.PacketBuffer) bool {
		select {
		case <-m.shared.ready:
			return false
		default:
			isOwn := m.st.CheckLocalAddress(0, pkt.NetworkProtocolNumber, id.RemoteAddress) != 0
			return !isOwn && m.clock.Nanos() < int64(quietStart)
		}
	}
	m.st.SetTransportProtocolHandler(tcp.ProtocolNumber, ignores)
	m.st.SetTransportProtocolHandler(udp.ProtocolNumber, ignores)
}
