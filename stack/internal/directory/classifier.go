package directory

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/dhcp"
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
	"github.com/ringtail-net/ringtail/stack/internal/overload"
	"github.com/ringtail-net/ringtail/stack/internal/tcpconn"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// Flows is what a Classifier needs from the TCP of its core.
type Flows interface {
	// HasKey reports whether the core has a connection, a handshake or a TIME-WAIT state with these
	// addresses.
	HasKey(*bridge.FlowKey) bool

	// HasCookie reports whether a segment acknowledges a SYN cookie that any core has sent.
	HasCookie(*bridge.FlowKey, *tcpconn.Segment) bool
}

// A Classifier implements [bridge.Classifier] for one core, and is used under the lock of its turn.
// When it is in doubt, a packet is wanted.
type Classifier struct {
	Directory *Directory
	Stack     *stack.Stack
	Flows     Flows

	addrs   iplayer.LocalAddresses
	lastOwn netip.Addr // the last address that isOwn has accepted
}

// ForgetAddresses must be called whenever the addresses of the stack have changed.
func (c *Classifier) ForgetAddresses() {
	c.addrs = nil
	c.lastOwn = netip.Addr{}
}

// isOwn reports whether an address is an address of the host, or the broadcast address of one of
// its subnets.
func (c *Classifier) isOwn(a netip.Addr) bool {
	if a == c.lastOwn {
		return true
	}
	if !c.addrs.ContainsIP(c.Stack, a) {
		return false
	}
	c.lastOwn = a
	return true
}

// Segment implements [bridge.Classifier].
func (c *Classifier) Segment(key *bridge.FlowKey, s *tcpconn.Segment) overload.Kind {
	d, local := c.Directory, key.Local()
	switch {
	case !d.isComplete():
		return overload.Wanted
	case !c.isOwn(local):
		return overload.Ignored
	case s.RequestsConnection() && d.hasBoundSocket(iphdr.TCP, local, key.LocalPort()):
		return overload.Wanted
	case c.Flows.HasKey(key), d.hasConn(key):
		return overload.Wanted
	case s.RequestsConnection():
		return overload.ClosedPort
	case s.Flags&tcpconn.RST != 0:
		return overload.Ignored
	case d.hasBoundSocket(iphdr.TCP, local, key.LocalPort()) && c.Flows.HasCookie(key, s):
		return overload.Wanted
	}
	return overload.Stray
}

// Packet implements [bridge.Classifier].
func (c *Classifier) Packet(h *offload.Headers, frame []byte) overload.Kind {
	d := c.Directory
	switch {
	case !d.isComplete():
		return overload.Wanted
	case h.EtherType == iphdr.EtherARP:
		return wantedIf(c.needsARP(frame[h.L3:]))
	case h.Version == 0:
		return overload.Ignored
	case d.dhcp && h.Version == 4 && h.Proto == iphdr.UDP && h.DstPort == dhcp.ClientPort:
		return overload.Wanted // a server sends its offer to an address that the host does not have yet
	case isLinkControl(h):
		return wantedIf(c.needsControl(h, frame))
	case !c.receives(h.Dst):
		return overload.Ignored
	case h.Fragment:
		return overload.Wanted
	case h.Proto == iphdr.UDP && d.hasDatagramSocket(iphdr.UDP, h.Dst, h.DstPort, h.Src, h.SrcPort):
		return overload.Wanted
	case h.Version == 4 && h.Proto == iphdr.ICMP, h.Version == 6 && h.Proto == iphdr.ICMPv6:
		return c.icmp(h, frame)
	case header.IsMulticastEthernetAddress(header.Ethernet(frame).DestinationAddress()):
		return overload.Ignored // RFC 1122, section 3.2.2
	}
	return overload.Unreachable
}

func wantedIf(isWanted bool) overload.Kind {
	if isWanted {
		return overload.Wanted
	}
	return overload.Ignored
}

// The destinations that every host receives.
var (
	broadcast  = netip.AddrFrom4([4]byte{255, 255, 255, 255})
	allSystems = netip.AddrFrom4([4]byte{224, 0, 0, 1})
	allNodes   = netip.IPv6LinkLocalAllNodes()
)

// receives reports whether the host receives the packets for a destination.
func (c *Classifier) receives(dst netip.Addr) bool {
	if c.isOwn(dst) || dst == broadcast || dst == allSystems || dst == allNodes {
		return true
	}
	return dst.IsMulticast() && c.Directory.hasGroup(dst)
}

// needsARP reports whether an ARP packet names an address of the host, announces an address, or
// belongs to a probe for an address (RFC 5227).
func (c *Classifier) needsARP(p header.ARP) bool {
	if !p.IsValid() {
		return false
	}
	sender := netip.AddrFrom4([4]byte(p.ProtocolAddressSender()))
	target := netip.AddrFrom4([4]byte(p.ProtocolAddressTarget()))
	isProbe := sender.IsUnspecified() || target.IsUnspecified()
	return c.isOwn(target) || c.isOwn(sender) || sender == target || isProbe
}

// isLinkControl reports whether a packet belongs to IGMP, MLD or neighbour discovery. These
// protocols use multicast groups that no socket has joined.
func isLinkControl(h *offload.Headers) bool {
	if h.Version == 4 {
		return h.Proto == iphdr.IGMP
	}
	t := header.ICMPv6Type(h.ICMPType)
	return h.Proto == iphdr.ICMPv6 && header.ICMPv6MulticastListenerQuery <= t && t <= header.ICMPv6RedirectMsg
}

// needsControl reports whether a packet for which isLinkControl is true may concern the host.
func (c *Classifier) needsControl(h *offload.Headers, frame []byte) bool {
	isSolicitation := h.ICMPType == uint8(header.ICMPv6NeighborSolicit)
	if target := frame[h.Payload:]; isSolicitation && len(target) >= header.IPv6AddressSize {
		// A probe may be for a tentative address, which only the first core knows.
		return h.Src.IsUnspecified() || c.isOwn(netip.AddrFrom16([16]byte(target)))
	}
	return h.Dst.IsMulticast() || c.isOwn(h.Dst)
}

// icmp is the part of Packet for an ICMP or ICMPv6 message to the host.
func (c *Classifier) icmp(h *offload.Headers, frame []byte) overload.Kind {
	request, reply := uint8(header.ICMPv4Echo), uint8(header.ICMPv4EchoReply)
	if h.Version == 6 {
		request, reply = uint8(header.ICMPv6EchoRequest), uint8(header.ICMPv6EchoReply)
	}
	switch h.ICMPType {
	case request:
		return overload.Ping
	case reply:
		return wantedIf(c.Directory.hasBoundSocket(h.Proto, h.Dst, h.DstPort))
	}
	return wantedIf(bridge.IsICMPError(h) && c.mayHaveSent(frame[h.Payload:]))
}

// mayHaveSent reports whether the packet that an ICMP error quotes may come from the host.
func (c *Classifier) mayHaveSent(quoted []byte) bool {
	switch {
	case iphdr.IsV4(quoted):
		return c.isOwn(iphdr.V4(quoted).Src())
	case iphdr.IsV6(quoted):
		return c.isOwn(iphdr.V6(quoted).Src())
	}
	return len(quoted) < iphdr.V6Len // the header may continue in the next frame
}
