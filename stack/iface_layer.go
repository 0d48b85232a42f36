package stack

import (
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// interfaceLayer wraps an interface for a network protocol of gVisor.
type interfaceLayer struct {
	stack.NetworkInterface
	h *Host
}

// WritePacketToRemote implements stack.NetworkInterface. Protocols call it for their own
// messages: membership reports and neighbour discovery.
func (l *interfaceLayer) WritePacketToRemote(to tcpip.LinkAddress, pkt *stack.PacketBuffer) tcpip.Error {
	if r := l.h.membershipReports; r != nil {
		if isReport(pkt) {
			r.hold(l.NetworkInterface, to, pkt)
			return nil
		}
		r.send()
	}
	return l.NetworkInterface.WritePacketToRemote(to, pkt)
}
