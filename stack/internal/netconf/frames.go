package netconf

import (
	"cmp"
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/stack/internal/dhcp"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// This file handles the frames that the Manager receives and sends without gVisor.

// receive is the bridge's hook for received packets. It consumes the replies that the DHCP client
// waits for. It does not consume router advertisements and solicitations, so that gVisor learns the
// sender's MAC address from them.
func (i *iface) receive(h *offload.Headers, chain []hal.Frame) (consumed bool) {
	from := hal.MAC(chain[0].Data[6:])
	switch {
	case i.cfg.SLAAC && h.ICMPType == uint8(header.ICMPv6RouterAdvert):
		if a, ok := parseAdvertisement(h, chain); ok {
			i.handleAdvertisement(a)
		}
	case h.Version == 6 && h.ICMPType == uint8(header.ICMPv6NeighborAdvert):
		i.noticeHolder(gv.IP(header.IPv6(chain[0].Data[h.L3:]).SourceAddress()), from)
	case i.isRouter() && isSolicitation(h, chain[0].Data):
		// Only the host that solicits gets the reply, so a flood of solicitations reaches no other
		// host.
		if !from.IsMulticast() && from != (hal.MAC{}) {
			i.advertiser.send(from)
		}
	case i.dhcp != nil && i.dhcp.listening:
		if message, ok := udpPayload(h, chain, dhcp.ClientPort); ok {
			i.dhcp.receive(from, message)
			return true
		}
	}
	return false
}

// send sends a packet in an Ethernet frame, after the packets that are already queued for the
// device.
func (i *iface) send(to hal.MAC, protocol tcpip.NetworkProtocolNumber, packet []byte) {
	eth := make(header.Ethernet, header.EthernetMinimumSize)
	eth.Encode(&header.EthernetFields{SrcAddr: i.bridge.LinkAddress(), DstAddr: tcpip.LinkAddress(to[:]), Type: protocol})
	i.bridge.WriteFrame(append(eth, packet...))
}

// sendNDP sends an NDP message to a multicast group. If only is not zero, the frame goes to that
// MAC address alone (RFC 6085).
func (i *iface) sendNDP(kind header.ICMPv6Type, only hal.MAC, source netip.Addr, to tcpip.Address, body []byte, options ...header.NDPOption) {
	from := gv.ExactAddress(source)
	size := header.ICMPv6HeaderSize + len(body) + header.NDPOptionsSerializer(options).Length()
	ip := make(header.IPv6, header.IPv6MinimumSize+size)
	ip.Encode(&header.IPv6Fields{
		PayloadLength:     uint16(size),
		TransportProtocol: header.ICMPv6ProtocolNumber,
		HopLimit:          header.NDPHopLimit,
		SrcAddr:           from,
		DstAddr:           to,
	})
	icmp := header.ICMPv6(ip.Payload())
	icmp.SetType(kind)
	n := copy(icmp.MessageBody(), body)
	header.NDPOptions(icmp.MessageBody()[n:]).Serialize(options)
	icmp.SetChecksum(header.ICMPv6Checksum(header.ICMPv6ChecksumParams{Header: icmp, Src: from, Dst: to}))
	if only == (hal.MAC{}) {
		only = hal.MAC([]byte(header.EthernetAddressFromMulticastIPv6Address(to)))
	}
	i.send(only, header.IPv6ProtocolNumber, ip)
}

// sendAnnouncement tells the neighbors that this host owns an address, so that they update their
// caches. It sends a gratuitous ARP request (RFC 5227, section 2.3), or an unsolicited neighbor
// advertisement with the override flag (RFC 4861, section 7.2.6).
func (i *iface) sendAnnouncement(a netip.Addr) {
	if a.Is4() {
		arp := make(header.ARP, header.ARPSize)
		arp.SetIPv4OverEthernet()
		arp.SetOp(header.ARPRequest)
		copy(arp.HardwareAddressSender(), i.bridge.LinkAddress())
		copy(arp.ProtocolAddressSender(), a.AsSlice())
		copy(arp.ProtocolAddressTarget(), a.AsSlice())
		i.send(hal.Broadcast, header.ARPProtocolNumber, arp)
		return
	}
	body := make(header.NDPNeighborAdvert, header.NDPNAMinimumSize)
	body.SetTargetAddress(gv.ExactAddress(a))
	body.SetOverrideFlag(true)
	body.SetRouterFlag(i.isRouter())
	i.sendNDP(header.ICMPv6NeighborAdvert, hal.MAC{}, a, header.IPv6AllNodesMulticastAddress, body,
		header.NDPTargetLinkLayerAddressOption(i.bridge.LinkAddress()))
}

// sendSolicitation sends a router solicitation (RFC 4861, section 4.1). from is a link-local
// address or the unspecified address.
func (i *iface) sendSolicitation(from netip.Addr) {
	var options []header.NDPOption
	if !from.IsUnspecified() {
		options = append(options, header.NDPSourceLinkLayerAddressOption(i.bridge.LinkAddress()))
	}
	i.sendNDP(header.ICMPv6RouterSolicit, hal.MAC{}, from, header.IPv6AllRoutersLinkLocalMulticastAddress,
		make([]byte, header.NDPRSMinimumSize), options...)
}

// udpPayload returns a copy of the payload of a received packet if the packet is an IPv4 datagram
// for a port, whatever its destination address. The bridge has verified its lengths and checksums.
// Fragments are left to gVisor.
func udpPayload(h *offload.Headers, chain []hal.Frame, port uint16) (payload []byte, ok bool) {
	isForPort := h.Version == 4 && h.Proto == uint8(header.UDPProtocolNumber) && h.DstPort == port
	if !isForPort || h.Fragment || chain[0].Meta.GSO != hal.GSONone {
		return nil, false
	}
	frame := slices.Concat(offload.Frames(chain, nil)...)
	end := h.L4 + int(header.UDP(frame[h.L4:]).Length())
	return frame[h.Payload:end], true
}

// udpPacket returns an IPv4 packet with a datagram. The DHCP client needs it, because no socket can
// send before the interface has an address.
func udpPacket(from, to netip.AddrPort, payload []byte) []byte {
	src, dst := gv.Address(from.Addr()), gv.Address(to.Addr())
	ip := make(header.IPv4, header.IPv4MinimumSize+header.UDPMinimumSize+len(payload))
	ip.Encode(&header.IPv4Fields{
		TotalLength: uint16(len(ip)),
		TTL:         64,
		Protocol:    uint8(header.UDPProtocolNumber),
		SrcAddr:     src,
		DstAddr:     dst,
	})
	ip.SetChecksum(^ip.CalculateChecksum())
	udp := header.UDP(ip.Payload())
	udp.Encode(&header.UDPFields{SrcPort: from.Port(), DstPort: to.Port(), Length: uint16(len(udp))})
	copy(udp.Payload(), payload)
	sum := ^checksum.Checksum(udp, header.PseudoHeaderChecksum(header.UDPProtocolNumber, src, dst, uint16(len(udp))))
	udp.SetChecksum(cmp.Or(sum, 0xffff)) // 0 would mean that there is no checksum (RFC 768)
	return ip
}
