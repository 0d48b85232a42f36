package ringtail

import (
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/internal/base/friend"
	"github.com/ringtail-net/ringtail/internal/contract/served"
	"github.com/ringtail-net/ringtail/stack"
)

// Stats returns the host's current counters, connections, routes and DNS servers. On kernel: and
// rdma:, it reports only the connections and the configured DNS servers. With
// [Config].KernelAddrs, it omits the sockets that stay with the kernel, except for the UDP sockets
// that are bound to a port of the program's choice.
func (h *Host) Stats() stack.Stats {
	if h.transport != nil {
		return h.withNetAPI(h.transportStats())
	}
	s := h.withKernelUDP(h.withKernelOpens(h.stack.Stats()))
	s.Conns = h.withKernelServers(s.Conns)
	return h.withNetAPI(s)
}

// Counters is like [Host.Stats], but omits the lists of connections. On a device with many
// connections, it is much cheaper; see [stack.Host.Counters].
func (h *Host) Counters() stack.Stats {
	if h.transport != nil {
		s := h.Stats()
		s.Conns = nil
		return s
	}
	return h.withNetAPI(h.withKernelUDP(h.withKernelOpens(h.stack.Counters())))
}

// Listeners returns the listening TCP sockets and the unconnected datagram sockets; see
// [stack.Host.Listeners].
func (h *Host) Listeners() []stack.ConnStats {
	if h.transport == nil {
		return h.withKernelServers(h.stack.Listeners())
	}
	return slices.DeleteFunc(h.transportStats().Conns, func(c stack.ConnStats) bool {
		return c.State != "LISTEN" && (c.State != "" || c.Peer.Port() != 0)
	})
}

// withNetAPI adds the settings and counters of the APIs to s.
func (h *Host) withNetAPI(s stack.Stats) stack.Stats {
	s.TCP.Forgotten = friend.Of(h.Net()).Served().Forgotten.Load()
	s.Server = serverStats(friend.Of(h.Net()).Served().All())
	servers, search := h.Net().NameServers()
	s.NameServers, s.Search = append([]netip.AddrPort{}, servers...), append([]string{}, search...) // lists in JSON, not null
	return s
}

// serverStats returns the sum of the cores' counters, or nil if the host has had no server.
func serverStats(cores []*served.Counters) *stack.ServerStats {
	if len(cores) == 0 {
		return nil
	}
	sum := &stack.ServerStats{Closes: map[string]uint64{}}
	for _, core := range cores {
		for reason := range core.Closes {
			sum.Closes[served.Reason(reason).String()] += core.Closes[reason].Load()
		}
		sum.Handshakes += core.Handshakes.Load()
		sum.FailedHandshakes += core.FailedHandshakes.Load()
		sum.Waiting += int(core.Waiting.Load())
	}
	return sum
}
