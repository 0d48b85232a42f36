package dgram

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/internal/contract/optiontable"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
	"gvisor.dev/gvisor/pkg/tcpip"
)

// ipOptions are the options of a socket for the datagrams of one IP version.
type ipOptions struct {
	fields        bridge.IPFields
	rule          iplayer.MTURule // follows from mode and dontFragment
	mode          uint8           // of optiontable.MTUDiscovery
	dontFragment  bool
	multicastTTL  uint8
	multicastLoop bool
}

// defaultIPOptions returns the options of a new endpoint. Only UDP loops multicast back, so a ping to
// a group gets no reply from this host, as in wireguard-go's netstack.
func defaultIPOptions(ep tcpip.Endpoint) ipOptions {
	return ipOptions{mode: optiontable.MTUWant, multicastTTL: 1, multicastLoop: ep.SocketOptions().GetMulticastLoop()}
}

// mtuRules holds the rule of each mode, as in Linux's net/ip.h. QUIC asks for MTUProbe and DNS
// servers for MTUOmit, so that a forged ICMP message can neither stop their datagrams nor make
// fragments of them.
var mtuRules = [...]iplayer.MTURule{
	optiontable.MTUDont:      iplayer.NoDF,
	optiontable.MTUWant:      0,
	optiontable.MTUDo:        iplayer.NoFragments,
	optiontable.MTUProbe:     iplayer.IgnorePath | iplayer.NoFragments,
	optiontable.MTUInterface: iplayer.IgnorePath | iplayer.NoDF | iplayer.NoFragments,
	optiontable.MTUOmit:      iplayer.IgnorePath | iplayer.NoDF,
}

// optionsFor returns the options for a destination, which must not be IPv4-mapped.
func (s *Socket) optionsFor(to netip.Addr) *ipOptions {
	if to.Is4() {
		return &s.ipv4
	}
	return &s.ipv6
}

// ignoresPath reports whether only the MTU of the interface limits the datagrams.
func (o *ipOptions) ignoresPath() bool { return o.rule&iplayer.IgnorePath != 0 }

// setBoth sets an option for both IP versions.
func (s *Socket) setBoth(name optiontable.IPName, value int) {
	s.setIPOption(optiontable.IPOption{Name: name, Value: value})
	s.setIPOption(optiontable.IPOption{IPv6: true, Name: name, Value: value})
}

// setIPOption sets an option for the fast path and for the endpoint, which accepts every value.
func (s *Socket) setIPOption(set optiontable.IPOption) {
	o, ttl, tos := &s.ipv4, tcpip.IPv4TTLOption, tcpip.IPv4TOSOption
	if set.IPv6 {
		o, ttl, tos = &s.ipv6, tcpip.IPv6HopLimitOption, tcpip.IPv6TrafficClassOption
	}
	switch v := set.Value; set.Name {
	case optiontable.TTL:
		o.fields.TTL = uint8(v)
		s.ep.SetSockOptInt(ttl, v)
	case optiontable.TOS:
		o.fields.TOS = uint8(v)
		s.ep.SetSockOptInt(tos, v)
	case optiontable.MulticastTTL:
		o.multicastTTL = uint8(v)
	case optiontable.MulticastLoop:
		o.multicastLoop = v != 0
	case optiontable.MTUDiscovery:
		o.mode = uint8(v)
	case optiontable.DontFragment:
		o.dontFragment = v != 0
	}
	o.rule = mtuRules[o.mode]
	if o.dontFragment {
		o.rule |= iplayer.NoFragments
	}
	o.fields.MayFragment = !set.IPv6 && o.rule&iplayer.NoDF != 0
	s.ep.SocketOptions().SetMark(iplayer.MarkOf(s.ipv4.rule, s.ipv6.rule))
}

// prepareMulticast gives the endpoint the options for a datagram to a group, because it has only one
// of each for both IP versions.
func (s *Socket) prepareMulticast(group netip.Addr) {
	o := s.optionsFor(group)
	s.ep.SetSockOptInt(tcpip.MulticastTTLOption, int(o.multicastTTL))
	s.ep.SocketOptions().SetMulticastLoop(o.multicastLoop)
}
