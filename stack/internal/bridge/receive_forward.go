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

// completeChecksum completes the partial checksum of a packet that is no GSO packet, if gVisor
// forwards. The sender chooses the checksum's place, which may be in any header. So completeChecksum
// must be called before the headers are parsed.
func (f *forwarding) completeChecksum(chain []hal.Frame) error {
	m := &chain[0].Meta
	if !f.forwards || !m.NeedsCsum || m.GSO != hal.GSONone {
		return nil
	}
	m.CsumValid = true
	return offload.Complete(chain)
}

// needsSegmentation reports whether a packet is a GSO packet that may be forwarded.
func (in *gvisorInput) needsSegmentation(h *offload.Headers, m *hal.Meta) bool {
	return m.GSO != hal.GSONone && in.forwards && (in.isLocal == nil || !in.isLocal(h.Dst))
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

// expireLastHop lowers the TTL of an IPv4 packet for another host from 1 to 0. gVisor then responds
// with "time exceeded" instead of forwarding the packet (RFC 1812, section 5.3.1). The data of pkt
// begin with the IP header.
//
// Upstream cause (network/ipv4/ipv4.go): forwardUnicastPacket compares the TTL with 0 before it
// decrements the TTL. Proposed fix: Compare it with 1, as network/ipv6/ipv6.go does.
func (in *gvisorInput) expireLastHop(h *offload.Headers, pkt *stack.PacketBuffer) {
	b, ok := pkt.Data().PullUp(h.L4 - h.L3)
	if ip := header.IPv4(b); ok && ip.TTL() == 1 && in.isForOtherHost(h) {
		ip.SetTTL(0)
		ip.SetChecksum(0)
		ip.SetChecksum(^ip.CalculateChecksum())
	}
}
