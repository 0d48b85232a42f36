package stack

import (
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
)

// handBack gives the connection back to gVisor, with the bytes that are not acknowledged and those that are not read.
// The flow stays. For each later segment and write, the flow checks whether gVisor has work left for the connection
// ([fastpath.Flow.Expects], [fastpath.Flow.Write]). If not, the flow handles the segment or the write itself.
func (s *socket) handBack() {
	if s.flow.Flow != nil {
		s.flow.HandBack(replay{s.h})
		if s.flow.HasRoom() {
			s.h.readySockets.add(s)
		}
	}
}

func (c replay) Replay(at tcpip.MonotonicTime) {
	c.h.clock.replay(at)
	c.h.ipWrapper.Mute(true)
}

func (c replay) EndReplay() {
	c.h.ipWrapper.Mute(false)
	c.h.clock.endReplay()
}

// replay implements [fastpath.Replayer] for a host.
type replay struct{ h *Host }

func (c replay) QueuePacket(ep stack.TransportEndpoint, id stack.TransportEndpointID, pkt *stack.PacketBuffer) {
	c.h.st.TransportProtocolInstance(tcp.ProtocolNumber).(tcpProtocol).QueuePacket(ep, id, pkt)
}

// tcpProtocol is the part of gVisor's TCP protocol that replay needs.
type tcpProtocol interface {
	QueuePacket(stack.TransportEndpoint, stack.TransportEndpointID, *stack.PacketBuffer)
}
