package bridge

import (
	"encoding/binary"
	"net/netip"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// OnSolicitation makes the host a router of the link, or with nil a host again. Receive then calls f with the link address
// of each station that solicits routers. The caller is the goroutine that calls Receive.
func (br *Bridge) OnSolicitation(f func(hal.MAC)) { br.rx.onSolicitation = f }

// IsRouter reports whether neighbour advertisements need the router flag. Without it a neighbour removes its routes
// through this host (RFC 4861, section 7.2.5).
func (br *Bridge) IsRouter() bool { return br.rx.onSolicitation != nil }

// isSolicitation reports whether a packet is a router solicitation from this link (RFC 4861, section 6.1.1). The answer
// does not depend on its options, so they are not read.
func isSolicitation(h *offload.Headers, frame []byte) bool {
	return h.ICMPType == uint8(header.ICMPv6RouterSolicit) && h.Version == 6 && h.Proto == uint8(header.ICMPv6ProtocolNumber) &&
		frame[h.L3+7] == header.NDPHopLimit
}

// Advertise sends a router advertisement from a link-local address to one station, or to all if to is zero (RFC 4861,
// section 4.2; RFC 6085). The /64 of each of addrs is on the link and for SLAAC. The first of them is the name server
// (RFC 8106). All values have one lifetime, of at most 9000 seconds.
func (br *Bridge) Advertise(to hal.MAC, from netip.Addr, addrs []netip.Addr, lifetime time.Duration) {
	be, seconds := binary.BigEndian, uint32(lifetime/time.Second)
	b := make([]byte, header.NDPRAMinimumSize) // gVisor can read these parts, but not write them
	be.PutUint16(b[2:], uint16(seconds))
	b = be.AppendUint32(append(b, optionMTU, 1, 0, 0), br.MTU())
	for _, a := range addrs {
		const onLink, autonomous = 0x80, 0x40
		b = append(b, optionPrefix, 4, 64, onLink|autonomous)
		b = be.AppendUint32(be.AppendUint32(b, seconds), seconds) // valid, preferred
		b = append(append(b, 0, 0, 0, 0), netip.PrefixFrom(a, 64).Masked().Addr().AsSlice()...)
	}
	b = append(be.AppendUint32(append(b, optionNameServers, 3, 0, 0), seconds), addrs[0].AsSlice()...)
	br.sendNDP(header.ICMPv6RouterAdvert, to, addressOf(from), header.IPv6AllNodesMulticastAddress, b,
		header.NDPSourceLinkLayerAddressOption(br.LinkAddress()))
}
