package sequences

import (
	"bytes"
	"net/netip"

	"github.com/ringtail-net/ringtail/hal"
)

// answerARP responds to a request for any address, unless it is a probe or an announcement.
func answerARP(l *link, message []byte) {
	sender, target := netip.AddrFrom4([4]byte(message[14:])), netip.AddrFrom4([4]byte(message[24:]))
	if message[7] == 1 && !sender.IsUnspecified() && sender != target {
		l.send(ethernet(hostMAC, etherARP, arpMessage(2, peerMAC[:], target, sender)), hal.Meta{})
	}
}

func isSolicitation(p packet) bool {
	return p.is(icmp6) && p.body[0] == neighborSolicit && len(p.body) >= 24
}

func targetOf(solicitation packet) netip.Addr {
	return netip.AddrFrom16([16]byte(solicitation.body[8:]))
}

// neighborReply returns the correct response to a neighbor solicitation.
func neighborReply(q packet) packet {
	const routerSolicitedOverride = 0xe0 << 24
	body := icmp(neighborAdvert, 0, u32(routerSolicitedOverride), targetOf(q).AsSlice(), ndpOption(targetMAC, peerMAC[:]))
	return packet{src: targetOf(q), dst: q.src, ttl: 255, proto: icmp6, body: body}
}

// advertisement returns a correct router advertisement with a /64 prefix for SLAAC.
func advertisement(router, prefix netip.Addr, options ...[]byte) packet {
	const onLinkAutonomous, day = 0xc0, 86400
	info := ndpOption(prefixInfo, []byte{64, onLinkAutonomous}, u32(day), u32(day), u32(0), prefix.AsSlice())
	body := icmp(routerAdvert, 0, []byte{64, 0}, u16(9000), zeros(8), info, join(options...))
	return packet{src: router, dst: v6.allNodes, ttl: 255, proto: icmp6, body: body}
}

// dhcpFixedLen is the length of a DHCP message without its options.
const dhcpFixedLen = 240

// isDHCPRequest reports whether p is a message of the host's DHCP client.
func isDHCPRequest(p packet) bool {
	isRequest := p.is(udp) && p.srcPort() == dhcpClientPort && p.dstPort() == dhcpServerPort
	return isRequest && len(p.payload()) > dhcpFixedLen && bytes.Contains(p.body, hostMAC[:])
}

// dhcpResponseTo returns the type of the message with which a server grants a request.
func dhcpResponseTo(q packet) byte {
	if bytes.Contains(q.payload()[dhcpFixedLen:], dhcpOption(53, []byte{discover})) {
		return offer
	}
	return leased
}

// dhcpReply returns the router's response to a request of the host. Without options, it names the
// mask and the router of the first link.
func dhcpReply(q packet, kind byte, yours netip.Addr, seconds uint32, options []byte) packet {
	router := v4.router.AsSlice()
	if options == nil {
		options = join(dhcpOption(1, u32(0xffff0000)), dhcpOption(3, router))
	}
	body := dhcpMessage(2, kind, q.payload()[4:8], hostMAC[:], yours, dhcpOption(51, u32(seconds)), dhcpOption(54, router), options)
	return packet{src: v4.router, dst: broadcast, ttl: 64, proto: udp, body: body}
}
