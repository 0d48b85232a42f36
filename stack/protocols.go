package stack

import (
	"crypto/sha256"
	"fmt"
	"math/rand"
	"slices"

	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/network/arp"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv6"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/icmp"
	"gvisor.dev/gvisor/pkg/tcpip/transport/tcp"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"
)

func (h *Host) stackOptions(cfg Config, secret []byte) stack.Options {
	dad := stack.DefaultDADConfigurations()
	if cfg.NoAddressCheck {
		dad = stack.DADConfigurations{}
	}
	has6 := slices.ContainsFunc(cfg.Interfaces, func(i Interface) bool { return i.has6() })
	h.ackTracker.on, h.ackTracker.ready = cfg.Acked && !cfg.Foreign, &h.readySockets
	h.ipWrapper.Layer = func(nic stack.NetworkInterface) stack.NetworkInterface { return &interfaceLayer{nic, h} }
	opts := stack.Options{
		NetworkProtocols: []stack.NetworkProtocolFactory{
			h.ipWrapper.Wrap(ipv4.NewProtocolWithOptions(ipv4.Options{IGMP: ipv4.IGMPOptions{Enabled: true}})),
			h.updatingARP(arp.NewProtocolWithOptions(arp.Options{DADConfigs: probes})),
			h.ipWrapper.Wrap(ipv6.NewProtocolWithOptions(ipv6.Options{
				AutoGenLinkLocal: has6,
				MLD:              ipv6.MLDOptions{Enabled: true},
				NDPDisp:          ndp{h},
				NDPConfigs:       ipv6.NDPConfigurations{AutoGenAddressConflictRetries: idRetries},
				DADConfigs:       dad,
				OpaqueIIDOpts: ipv6.OpaqueInterfaceIdentifierOptions{
					NICNameFromID: func(id tcpip.NICID, name string) string { return name },
					SecretKey:     secret,
				},
			})),
		},
		TransportProtocols: []stack.TransportProtocolFactory{
			h.tcpProtocol(cfg), udp.NewProtocol, icmp.NewProtocol4, icmp.NewProtocol6,
		},
		HandleLocal: true,
		Clock:       h.clock.ForStack(),
		NUDDisp:     &h.neighbors,
	}
	if cfg.Sim != nil {
		h.membershipReports = new(reports)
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

// identifierSecret returns the key of the interface identifiers that the host generates
// (RFC 7217). It makes them opaque, and stable for the host and its devices. So they
// differ from the kernel's if both share a MAC. The key is no real secret: it is derived from names
// and link addresses, so that addresses survive a restart.
func identifierSecret(cfg Config) []byte {
	sum := sha256.New()
	fmt.Fprintln(sum, "ringtail link-local", cfg.Name)
	for _, i := range cfg.Interfaces {
		fmt.Fprintln(sum, i.Name, i.Device.Info().MAC)
	}
	return sum.Sum(nil)
}
