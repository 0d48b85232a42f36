package netconf

import (
	"bytes"

	"github.com/ringtail-net/ringtail/hal"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// arpProtocol adds to gVisor's ARP what it lacks of RFC 826: every request and every
// announcement updates the sender's entry, whatever its target is. So when an address moves
// to another MAC address, its first announcement updates the entry
// (docs/internals/upstream.md, "ARP announcements are ignored").
type arpProtocol struct {
	stack.NetworkProtocol
	m *Manager
}

func (m *Manager) updatingARP(f stack.NetworkProtocolFactory) stack.NetworkProtocolFactory {
	return func(s *stack.Stack) stack.NetworkProtocol { return arpProtocol{f(s), m} }
}

func (p arpProtocol) NewEndpoint(nic stack.NetworkInterface, t stack.TransportDispatcher) stack.NetworkEndpoint {
	nic = &interfaceLayer{nic, p.m}
	ep := p.NetworkProtocol.NewEndpoint(nic, t)
	if all, ok := ep.(resolver); ok {
		return &arpEndpoint{all, nic}
	}
	return ep
}

// A resolver is an ARP endpoint with the interfaces that gVisor finds by type assertions.
type resolver interface {
	stack.NetworkEndpoint
	stack.LinkAddressResolver
	stack.DuplicateAddressDetector
}

type arpEndpoint struct {
	resolver
	nic stack.NetworkInterface
}

func (e *arpEndpoint) HandlePacket(pkt *stack.PacketBuffer) {
	var p [header.ARPSize]byte
	b, _ := pkt.Data().PullUp(min(len(p), pkt.Data().Size()))
	copy(p[:], b)
	e.resolver.HandlePacket(pkt)
	if arp := header.ARP(p[:]); arp.IsValid() && e.Enabled() && !isReply(arp, pkt.PktType) {
		e.update(arp)
	}
}

// LinkAddressRequest implements stack.LinkAddressResolver. A packet of an intercepted connection has the
// source address of another host (see package intercept). The ARP request for its next hop has an address of this host.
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
	return p.Op() == header.ARPReply && kind == tcpip.PacketHost && !bytes.Equal(p.ProtocolAddressSender(), p.ProtocolAddressTarget())
}

// update changes the neighbour entry of a packet's sender, if there is one. A static entry stays,
// unless the host manages it (neighbors_managed.go).
func (e *arpEndpoint) update(p header.ARP) {
	mac := hal.MAC(p.HardwareAddressSender())
	if mac.IsMulticast() || mac == (hal.MAC{}) {
		return
	}
	// An unsolicited neighbour advertisement with the override flag does the same for IPv6.
	e.nic.HandleNeighborConfirmation(header.IPv4ProtocolNumber, tcpip.AddrFrom4Slice(p.ProtocolAddressSender()),
		tcpip.LinkAddress(mac[:]), stack.ReachabilityConfirmationFlags{Override: true})
}
