package core

import (
	"github.com/ringtail-net/ringtail/internal/contract/sharedaddr/udpstats"
	"github.com/ringtail-net/ringtail/stack"
)

// This file is about the UDP servers that the kernel carries for a host with Config.KernelAddrs.

// KernelUDP returns the table that counts the UDP servers, if the kernel carries all of them. Otherwise it
// returns nil.
func (v hostView) KernelUDP() *udpstats.Table {
	if shared := v.Owner.shared; shared != nil && !shared.TakesUDP() {
		return shared.KernelUDP()
	}
	return nil
}

// withKernelUDP adds the counters of these servers to s, and their sockets too if lists is true.
func (h *Host) withKernelUDP(s stack.Stats, lists bool) stack.Stats {
	if h.shared == nil {
		return s
	}
	counts, servers := h.shared.KernelUDP().Snapshot()
	s.UDP.In += counts.In
	s.UDP.Out += counts.Out
	s.UDP.BufferFull += counts.BufferFull
	s.Sockets += len(servers)
	if !lists {
		return s
	}
	for _, e := range servers {
		s.Conns = append(s.Conns, stack.ConnStats{Socket: e.Number, Core: e.Core, Network: e.Network, Local: e.Local, RecvQueue: e.RecvQueue})
	}
	return s
}

func injectsFaults(spec string) bool { return spec != "" && spec != "off" }

// warnOfMissedPackets tells the user of faults or of a capture if they miss UDP.
func (h *Host) warnOfMissedPackets() {
	if h.shared != nil && h.log != nil && !h.shared.TakesUDP() {
		h.log.Warn(h.shared.PacketWarning())
	}
}
