package bridge

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// forwarding describes whether gVisor forwards packets. A forwarded packet must fit the next link
// and have a complete checksum, so GRO is then off, and GSO packets are segmented.
type forwarding struct {
	forwards bool
	isLocal  func(netip.Addr) bool // packets to these addresses stay whole
}

// merges reports whether TCP segments are merged.
func (in *gvisorInput) merges() bool { return in.merge.Limit > 0 && !in.forwards }

// needsSegmentation reports whether a packet may be forwarded, and is a GSO packet or has a partial
// checksum.
func (in *gvisorInput) needsSegmentation(h *offload.Headers, m *hal.Meta) bool {
	isUnfinished := m.GSO != hal.GSONone || m.NeedsCsum
	return isUnfinished && in.forwards && (in.isLocal == nil || !in.isLocal(h.Dst))
}

// isForOtherHost reports whether gVisor forwards a packet, unless a filter changes its destination.
// It returns false if the bridge does not know its stack.
func (in *gvisorInput) isForOtherHost(h *offload.Headers) bool {
	if !in.forwards || in.stack == nil || h.Dst.IsMulticast() {
		return false
	}
	return in.stack.CheckLocalAddress(0, gv.Protocol(h.Dst), gv.Address(h.Dst)) == 0
}

// isDamagedByForwarding reports whether a packet needs iplayer.Wrapper.Preserve. That is so for a
// fragment, for a packet with options or extension headers, and for a datagram that has no checksum or
// ends before its packet. The data of pkt begin with the IP header.
func isDamagedByForwarding(h *offload.Headers, pkt *stack.PacketBuffer) bool {
	switch {
	case h.Version == 0:
		return false
	case h.Fragment || !hasBasicHeaders(h):
		return true
	case h.Proto != iphdr.UDP:
		return false
	}
	ipLen := h.L4 - h.L3
	headers, _ := pkt.Data().PullUp(ipLen + header.UDPMinimumSize)
	udp := header.UDP(headers[ipLen:])
	return udp.Checksum() == 0 || ipLen+int(udp.Length()) != pkt.Data().Size()
}
