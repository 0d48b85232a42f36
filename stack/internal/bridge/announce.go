package bridge

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/hal"
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// Announce announces that this host has an address, so that its neighbours update their caches: by
// ARP (RFC 5227, section 2.3), or by an unsolicited neighbour advertisement with the override flag
// (RFC 4861, section 7.2.6).
func (br *Bridge) Announce(a netip.Addr) {
	if a.Is4() {
		br.announce4(a)
		return
	}
	body := make([]byte, header.NDPNAMinimumSize)
	header.NDPNeighborAdvert(body).SetTargetAddress(addressOf(a))
	header.NDPNeighborAdvert(body).SetOverrideFlag(true)
	header.NDPNeighborAdvert(body).SetRouterFlag(br.IsRouter())
	br.sendNDP(header.ICMPv6NeighborAdvert, hal.MAC{}, addressOf(a), header.IPv6AllNodesMulticastAddress, body,
		header.NDPTargetLinkLayerAddressOption(br.LinkAddress()))
}

// SolicitRouters sends a router solicitation (RFC 4861, section 4.1). from is a link-local address, or the
// unspecified one.
func (br *Bridge) SolicitRouters(from netip.Addr) {
	var options []header.NDPOption
	if !from.IsUnspecified() {
		options = append(options, header.NDPSourceLinkLayerAddressOption(br.LinkAddress()))
	}
	br.sendNDP(header.ICMPv6RouterSolicit, hal.MAC{}, addressOf(from), header.IPv6AllRoutersLinkLocalMulticastAddress,
		make([]byte, header.NDPRSMinimumSize), options...)
}

// sendNDP sends a message of neighbour discovery to a group: to all its members, or to one if station is not zero.
func (br *Bridge) sendNDP(kind header.ICMPv6Type, station hal.MAC, from, to tcpip.Address, body []byte, options ...header.NDPOption) {
	size := header.ICMPv6HeaderSize + len(body) + header.NDPOptionsSerializer(options).Length()
	v := buffer.NewViewSize(header.IPv6MinimumSize + size)
	ip := header.IPv6(v.AsSlice())
	ip.Encode(&header.IPv6Fields{
		PayloadLength: uint16(size), TransportProtocol: header.ICMPv6ProtocolNumber, HopLimit: header.NDPHopLimit, SrcAddr: from, DstAddr: to,
	})
	icmp := header.ICMPv6(ip.Payload())
	icmp.SetType(kind)
	n := copy(icmp.MessageBody(), body)
	header.NDPOptions(icmp.MessageBody()[n:]).Serialize(options)
	icmp.SetChecksum(header.ICMPv6Checksum(header.ICMPv6ChecksumParams{Header: icmp, Src: from, Dst: to}))
	if station == (hal.MAC{}) {
		station = hal.MAC([]byte(header.EthernetAddressFromMulticastIPv6Address(to)))
	}
	br.send(station, header.IPv6ProtocolNumber, v)
}

func (br *Bridge) announce4(a netip.Addr) {
	v := buffer.NewViewSize(header.ARPSize)
	arp, mac := header.ARP(v.AsSlice()), br.LinkAddress()
	arp.SetIPv4OverEthernet()
	arp.SetOp(header.ARPRequest)
	copy(arp.HardwareAddressSender(), mac)
	copy(arp.ProtocolAddressSender(), a.AsSlice())
	copy(arp.ProtocolAddressTarget(), a.AsSlice())
	br.send(hal.Broadcast, header.ARPProtocolNumber, v)
}
