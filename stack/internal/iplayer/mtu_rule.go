package iplayer

import (
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// An MTURule tells how the datagrams of a socket treat MTUs. Under the zero value, a datagram has
// "don't fragment" set if it fits its path, and is fragmented otherwise.
type MTURule uint8

// The flags of an MTURule.
const (
	NoFragments MTURule = 1 << iota // a datagram that does not fit fails with EMSGSIZE
	NoDF                            // "don't fragment" is never set
	IgnorePath                      // only the MTU of the interface counts
)

// MarkOf returns the mark (SO_MARK) that gives an endpoint its rules for IPv4 and IPv6. gVisor
// copies the mark to each packet and fragment.
func MarkOf(v4, v6 MTURule) uint32 { return uint32(v4) | uint32(v6)<<8 }

func ruleOf(mark uint32, network tcpip.NetworkProtocolNumber) MTURule {
	if network == header.IPv6ProtocolNumber {
		mark >>= 8
	}
	return MTURule(mark)
}

// applyRule checks the length of a datagram that has no IP header yet, and clears p.DF if necessary.
//
// gVisor fragments long datagrams even with "don't fragment" set. But such packets have no ID, so a
// receiver would reassemble fragments of different datagrams into one.
//
// Upstream cause: Sockets start with PMTUDiscoveryWant, which sets the DF flag. addIPHeader
// (network/ipv4) assigns no ID to such packets, but writePacketPostRouting still fragments them.
// Proposed fix: Clear DF and assign an ID when fragmenting, as __ip_make_skb does in Linux.
func (i *ipInterface) applyRule(r *stack.Route, p *stack.NetworkHeaderParams, pkt *stack.PacketBuffer) tcpip.Error {
	rule, room := ruleOf(pkt.Mark, r.NetProto()), int(r.MTU())
	isNarrower := false // the path cannot even carry room bytes
	if rule&IgnorePath == 0 {
		room, isNarrower = i.shared.MaxPayload(i.stack, gv.IP(r.RemoteAddress()), room)
	}
	fits := pkt.Size() <= room
	if !fits && rule&NoFragments != 0 {
		return &tcpip.ErrMessageTooLong{}
	}
	if !fits || rule&NoDF != 0 || (isNarrower && rule&NoFragments == 0) {
		p.DF = false
	}
	return nil
}
