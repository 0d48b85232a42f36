package directory

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/internal/base/iphdr"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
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

	// HasMAC reports whether the core has resolved a neighbor to a MAC address.
	HasMAC func(netip.Addr, hal.MAC) bool
	// HasRoom reports whether a UDP socket of the core may have room for a broadcast to a port.
	HasRoom func(port uint16) bool

	addrs   iplayer.LocalAddresses
	lastOwn netip.Addr     // the last address that isOwn has accepted
	quoted  bridge.FlowKey // scratch space; a local variable would escape to the heap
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
	case c.Flows.HasKey(key), d.conns.MayHave(key):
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
		return c.arp(frame[h.L3:])
	case h.Version == 0:
		return overload.Ignored
	case c.isLease(h, frame):
		return overload.Lease
	case isLinkControl(h):
		return c.linkControl(h, frame)
	case !c.receives(h.Dst):
		return overload.Ignored
	case h.Fragment:
		return overload.Fragment
	case h.Proto == iphdr.UDP && d.hasDatagramSocket(iphdr.UDP, h.Dst, h.DstPort, h.Src, h.SrcPort):
		return overload.Wanted
	case h.Version == 4 && h.Proto == iphdr.ICMP, h.Version == 6 && h.Proto == iphdr.ICMPv6:
		return c.icmp(h, frame)
	case header.IsMulticastEthernetAddress(header.Ethernet(frame).DestinationAddress()):
		return overload.Ignored // RFC 1122, section 3.2.2
	}
	return overload.Unreachable
}

// Broadcast implements [bridge.Classifier].
func (c *Classifier) Broadcast(h *offload.Headers) overload.Kind {
	hasFastPath := h.Dst.IsMulticast() && h.Dst != allSystems && h.Dst != allNodes
	if hasFastPath || !c.Directory.isComplete() || c.HasRoom(h.DstPort) {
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
