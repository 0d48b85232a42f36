package iplayer

import (
	"slices"
	"sync/atomic"

	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// LocalPorts holds the ports of api.InterceptConfig.LocalPorts, for all cores of a host. The zero
// value is empty. It is safe for concurrent use.
type LocalPorts struct {
	udp, tcp struct{ v4, v6 atomic.Pointer[[]uint16] }
}

func (p *LocalPorts) list(transport tcpip.TransportProtocolNumber, network tcpip.NetworkProtocolNumber) *atomic.Pointer[[]uint16] {
	lists := &p.udp
	if transport == header.TCPProtocolNumber {
		lists = &p.tcp
	}
	if network == header.IPv6ProtocolNumber {
		return &lists.v6
	}
	return &lists.v4
}

// Set replaces the ports of TCP or UDP in one IP version. It ignores ICMP.
func (p *LocalPorts) Set(transport tcpip.TransportProtocolNumber, network tcpip.NetworkProtocolNumber, ports []uint16) {
	if !IsICMP(transport) {
		p.list(transport, network).Store(&ports)
	}
}

// Has reports whether the host's own sockets get the packets to a port at other hosts.
func (p *LocalPorts) Has(transport tcpip.TransportProtocolNumber, network tcpip.NetworkProtocolNumber, port uint16) bool {
	ports := p.list(transport, network).Load()
	return ports != nil && !IsICMP(transport) && slices.Contains(*ports, port)
}

// Intercepts reports whether a received packet is in transit, and is not for one of the local ports.
func (t *Transit) Intercepts(transport tcpip.TransportProtocolNumber, id stack.TransportEndpointID) bool {
	return t.Includes(gv.RemoteAddress(id), gv.LocalAddress(id)) && !t.LocalPorts.Has(transport, gv.ProtocolOf(gv.LocalAddress(id)), gv.LocalPort(id))
}
