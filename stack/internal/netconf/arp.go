package netconf

import (
	"bytes"

	"github.com/ringtail-net/ringtail/hal"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// arpProtocol wraps gVisor's ARP, and adds a rule of RFC 826 that gVisor lacks: every request and
// every announcement updates the sender's entry, regardless of its target. When an address moves to
// another MAC address, the first announcement therefore updates the entry.
//
// Upstream cause (network/arp/arp.go): Requests for another host's address are dropped before the
// sender's entry is updated, contrary to RFC 826. Replies only mark the entry as stale. Proposed
// fix: Call HandleNeighborConfirmation with Override for every request and announcement.
type arpProtocol struct {
	stack.NetworkProtocol
	m *Manager
}

// wrapARP wraps the ARP protocol that f creates in an arpProtocol.
func (m *Manager) wrapARP(f stack.NetworkProtocolFactory) stack.NetworkProtocolFactory {
	return func(s *stack.Stack) stack.NetworkProtocol { return arpProtocol{f(s), m} }
}

func (p arpProtocol) NewEndpoint(nic stack.NetworkInterface, t stack.TransportDispatcher) stack.NetworkEndpoint {
	nic = &interfaceLayer{NetworkInterface: nic, m: p.m}
	ep := p.NetworkProtocol.NewEndpoint(nic, t)
	if r, ok := ep.(resolver); ok {
		return &arpEndpoint{resolver: r, nic: nic}
	}
	return ep
}

// A resolver is an ARP endpoint with the interfaces that gVisor finds by type assertions.
type resolver interface {
	stack.NetworkEndpoint
	stack.LinkAddressResolver
	stack.DuplicateAddressDetector
}

// An arpEndpoint is the endpoint of an arpProtocol on one interface.
type arpEndpoint struct {
	resolver
	nic stack.NetworkInterface
}

// HandlePacket implements stack.NetworkEndpoint. It copies the ARP header before gVisor processes
// the packet.
func (e *arpEndpoint) HandlePacket(pkt *stack.PacketBuffer) {
	var p [header.ARPSize]byte
	b, _ := pkt.Data().PullUp(min(len(p), pkt.Data().Size()))
	copy(p[:], b)
	e.resolver.HandlePacket(pkt)
	arp := header.ARP(p[:])
	if arp.IsValid() && e.Enabled() && !isReply(arp, pkt.PktType) {
		e.update(arp)
	}
}

// LinkAddressRequest implements stack.LinkAddressResolver. A packet of an intercepted connection
// has the source address of another host (see package intercept). The ARP request for the packet's
// next hop must use an address of this host instead.
func (e *arpEndpoint) LinkAddressRequest(target, local tcpip.Address, mac tcpip.LinkAddress) tcpip.Error {
	if local.BitLen() > 0 && !e.nic.CheckLocalAddress(header.IPv4ProtocolNumber, local) {
		local = tcpip.Address{}
	}
	return e.resolver.LinkAddressRequest(target, local, mac)
}

// isReply reports whether a packet is a reply to a request of this host. Only gVisor processes
// such packets. gVisor keeps the first of several replies, because a router with proxy ARP
// replies later than the host that has the address. Linux has arp_locktime for this case.
func isReply(p header.ARP, kind tcpip.PacketType) bool {
	isAnnouncement := bytes.Equal(p.ProtocolAddressSender(), p.ProtocolAddressTarget())
	return p.Op() == header.ARPReply && kind == tcpip.PacketHost && !isAnnouncement
}

// update changes the neighbor entry of a packet's sender, if there is one. A static entry stays,
// unless the host manages it (neighbors_managed.go).
func (e *arpEndpoint) update(p header.ARP) {
	mac := hal.MAC(p.HardwareAddressSender())
	if mac.IsMulticast() || mac == (hal.MAC{}) {
		return
	}
	// An unsolicited neighbor advertisement with the override flag does the same for IPv6.
	e.nic.HandleNeighborConfirmation(header.IPv4ProtocolNumber, tcpip.AddrFrom4Slice(p.ProtocolAddressSender()),
		tcpip.LinkAddress(mac[:]), stack.ReachabilityConfirmationFlags{Override: true})
}
