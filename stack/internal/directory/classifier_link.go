package directory

import (
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
	"github.com/ringtail-net/ringtail/stack/internal/dhcp"
	"github.com/ringtail-net/ringtail/stack/internal/overload"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// This file classifies the protocols of the link: ARP, neighbor discovery, IGMP, MLD and DHCP.

// arp is the part of Packet for ARP. RFC 5227 describes announcements and probes.
func (c *Classifier) arp(p header.ARP) overload.Kind {
	if !p.IsValid() {
		return overload.Ignored
	}
	sender := netip.AddrFrom4([4]byte(p.ProtocolAddressSender()))
	target := netip.AddrFrom4([4]byte(p.ProtocolAddressTarget()))
	isProbe := sender.IsUnspecified() || target.IsUnspecified()
	isForHost := c.isOwn(target)
	switch {
	case isForHost && p.Op() == header.ARPReply:
		return c.bySender(sender, overload.NeighborReply)
	case isForHost:
		return c.bySender(sender, overload.NeighborRequest)
	case sender == target || isProbe || c.isOwn(sender):
		return c.bySender(sender, overload.Announcement)
	}
	return overload.Ignored
}

// isLinkControl reports whether a packet belongs to IGMP, MLD or neighbor discovery. These
// protocols use multicast groups that no socket has joined.
func isLinkControl(h *offload.Headers) bool {
	if h.Version == 4 {
		return h.Proto == iphdr.IGMP
	}
	t := header.ICMPv6Type(h.ICMPType)
	return h.Proto == iphdr.ICMPv6 && header.ICMPv6MulticastListenerQuery <= t && t <= header.ICMPv6RedirectMsg
}

// linkControl is the part of Packet for which isLinkControl is true.
func (c *Classifier) linkControl(h *offload.Headers, frame []byte) overload.Kind {
	if !h.Dst.IsMulticast() && !c.isOwn(h.Dst) {
		return overload.Ignored
	}
	body := frame[h.Payload:]
	if len(body) < header.IPv6AddressSize {
		return c.bySender(h.Src, overload.Announcement)
	}
	target := netip.AddrFrom16([16]byte(body))
	switch t := header.ICMPv6Type(h.ICMPType); {
	case t == header.ICMPv6NeighborAdvert && h.Dst.IsMulticast():
		return c.bySender(target, overload.Announcement)
	case t == header.ICMPv6NeighborAdvert:
		return c.bySender(target, overload.NeighborReply)
	case t != header.ICMPv6NeighborSolicit:
		return c.bySender(h.Src, overload.Announcement)
	case h.Src.IsUnspecified(): // a probe, perhaps for a tentative address of the first core
		return overload.Announcement
	case !c.isOwn(target):
		return overload.Ignored
	case h.Src.IsLinkLocalUnicast() && c.isGatewayMAC(hal.MAC(frame[6:])):
		return overload.FromGateway // the route may name another address of the router
	}
	return c.bySender(h.Src, overload.NeighborRequest)
}

// bySender returns the kind for a sender on which the host depends, and otherwise ofStranger.
func (c *Classifier) bySender(sender netip.Addr, ofStranger overload.Kind) overload.Kind {
	switch d := c.Directory; {
	case slices.Contains(*d.gateways.Load(), sender):
		return overload.FromGateway
	case d.hasNeighbor(sender):
		return overload.FromNeighbor
	}
	return ofStranger
}

func (c *Classifier) isGatewayMAC(mac hal.MAC) bool {
	return slices.ContainsFunc(*c.Directory.gateways.Load(), func(gateway netip.Addr) bool {
		return gateway.Is6() && c.HasMAC(gateway, mac)
	})
}

// isLease reports whether a packet is for a DHCP client of the host. It ignores the destination,
// because a server sends its offer to an address that the host does not have yet.
func (c *Classifier) isLease(h *offload.Headers, frame []byte) bool {
	if h.Version != 4 || h.Proto != iphdr.UDP || h.DstPort != dhcp.ClientPort {
		return false
	}
	const chaddr = 28 // the offset of the client's MAC address (RFC 2131, section 2)
	message := frame[h.Payload:]
	return len(message) >= chaddr+len(hal.MAC{}) &&
		slices.Contains(*c.Directory.dhcpClients.Load(), hal.MAC(message[chaddr:]))
}
