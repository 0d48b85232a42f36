package stack

import (
	"math/rand"

	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/icmp"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"
)

func (h *Host) stackOptions(cfg Config) stack.Options {
	h.ackTracker.on, h.ackTracker.ready = cfg.Acked && !cfg.Foreign, &h.readySockets
	opts := stack.Options{
		TransportProtocols: []stack.TransportProtocolFactory{
			h.tcpProtocol(cfg), udp.NewProtocol, icmp.NewProtocol4, icmp.NewProtocol6,
		},
		HandleLocal: true,
		Clock:       h.clock.ForStack(),
	}
	h.net.Protocols(&opts)
	if cfg.Sim != nil {
		opts.RandSource = &lockedSource{s: rand.NewSource(int64(cfg.Sim.Seed))}
		opts.SecureRNG = &lockedReader{r: rand.New(rand.NewSource(int64(cfg.Sim.Seed) ^ 0x5eed))}
	}
	return opts
}

// tcpProtocol returns gVisor's TCP, with a probe if the host needs one. gVisor calls that after each segment of an established
// connection, with a copy of its state.
func (h *Host) tcpProtocol(cfg Config) stack.TransportProtocolFactory {
	if cfg.TCP == TCPGVisor && !h.ackTracker.on {
		return tcp.NewProtocol
	}
	h.ackTracker.sockets = map[tcp.TCPEndpointID]*socket{}
	return tcp.NewProtocolProbe(func(state *tcp.TCPEndpointState) {
		if h.flows.on {
			h.flows.probed = state
		}
		h.ackTracker.probe(state)
	})
}
