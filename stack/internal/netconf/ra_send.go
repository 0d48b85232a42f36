package netconf

import (
	"encoding/binary"
	"errors"
	"net"
	"net/netip"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv6"
)

// The timing of router advertisements (RFC 4861, section 6.2.1). The lifetime lets a host's routes
// survive the loss of several advertisements. It must not exceed 9000 seconds.
const (
	advertiseInterval = 200 * time.Second
	advertiseLifetime = 30 * time.Minute
	advertiseRetry    = 100 * time.Millisecond // while the link-local address is checked for duplicates
)

var allRouters = netip.MustParseAddr("ff02::2")

// An advertiser sends the router advertisements of an interface.
type advertiser struct {
	i     *iface
	timer *timers.Timer
}

// Advertise makes the host the IPv6 router and DNS server of its first interface's link, until stop
// is called within a turn. It fails if the interface has no configured /64 address, if the host
// advertises already, or after Close.
func (m *Manager) Advertise() (stop func(), err error) {
	if m.closed {
		return nil, net.ErrClosed
	}
	if len(m.interfaces) == 0 || len(m.interfaces[0].advertisedAddrs()) == 0 {
		return nil, errors.New("no prefix to advertise: give the host an IPv6 address with a prefix of 64 bits, such as fd00::2/64")
	}
	a := &advertiser{i: m.interfaces[0]}
	if a.i.isRouter() {
		return nil, errors.New("the host advertises already")
	}
	if err := a.i.countGroup(allRouters, +1); err != nil {
		return nil, err
	}
	// gVisor reports the membership, which switches with MLD snooping need.
	m.st.JoinGroup(ipv6.ProtocolNumber, a.i.id, header.IPv6AllRoutersLinkLocalMulticastAddress)
	a.timer = m.clock.AfterFunc(0, a.tick)
	a.i.advertiser = a
	return a.stop, nil
}

// advertisedAddrs returns the addresses whose /64 a router advertises. The first is the DNS server.
func (i *iface) advertisedAddrs() (addrs []netip.Addr) {
	for _, p := range i.cfg.Addrs {
		if p.Bits() == 64 && p.Addr().IsGlobalUnicast() {
			addrs = append(addrs, p.Addr())
		}
	}
	return addrs
}

// isRouter reports whether the host advertises itself as a router. Its neighbor advertisements
// then need the router flag. Without the flag, a neighbor removes its routes through this host
// (RFC 4861, section 7.2.5).
func (i *iface) isRouter() bool { return i.advertiser != nil }

func (a *advertiser) tick() {
	a.i.provideLinkLocal()
	hasSource := a.send(hal.MAC{})
	if hasSource {
		a.timer.Reset(advertiseInterval)
	} else {
		a.timer.Reset(advertiseRetry)
	}
}

func (a *advertiser) stop() {
	i := a.i
	if i.m.closed {
		return
	}
	a.timer.Stop()
	i.advertiser = nil
	i.m.st.LeaveGroup(ipv6.ProtocolNumber, i.id, header.IPv6AllRoutersLinkLocalMulticastAddress)
	i.countGroup(allRouters, -1)
}

// send sends an advertisement to one host, or to all hosts if to is zero. It returns false if the
// interface has no link-local address yet, which the message needs as its source.
func (a *advertiser) send(to hal.MAC) bool {
	i := a.i
	from := i.linkLocal()
	if from.IsValid() && i.failed == nil {
		i.sendNDP(header.ICMPv6RouterAdvert, to, from, header.IPv6AllNodesMulticastAddress, a.body(),
			header.NDPSourceLinkLayerAddressOption(i.bridge.LinkAddress()))
	}
	return from.IsValid()
}

// body returns the body of an advertisement (RFC 4861, section 4.2), with options for the MTU, the
// prefixes and the DNS server (RFC 8106). gVisor can parse these parts, but cannot write them.
func (a *advertiser) body() []byte {
	const seconds = uint32(advertiseLifetime / time.Second)
	b := make([]byte, header.NDPRAMinimumSize)
	binary.BigEndian.PutUint16(b[2:], uint16(seconds)) // the router lifetime

	b = append(b, optionMTU, 1, 0, 0)
	b = binary.BigEndian.AppendUint32(b, a.i.bridge.MTU())

	addrs := a.i.advertisedAddrs()
	if len(addrs) == 0 { // SetAddrs has removed them
		return b
	}
	for _, addr := range addrs {
		const onLink, autonomous = 0x80, 0x40
		b = append(b, optionPrefix, 4, 64, onLink|autonomous)
		b = binary.BigEndian.AppendUint32(b, seconds) // the valid lifetime
		b = binary.BigEndian.AppendUint32(b, seconds) // the preferred lifetime
		b = append(b, 0, 0, 0, 0)                     // reserved
		b = append(b, netip.PrefixFrom(addr, 64).Masked().Addr().AsSlice()...)
	}

	b = append(b, optionNameServers, 3, 0, 0)
	b = binary.BigEndian.AppendUint32(b, seconds)
	return append(b, addrs[0].AsSlice()...)
}

// isSolicitation reports whether a packet is a router solicitation from this link (RFC 4861,
// section 6.1.1). The response does not depend on its options, so they are not read.
func isSolicitation(h *offload.Headers, frame []byte) bool {
	isICMPv6 := h.Version == 6 && h.Proto == uint8(header.ICMPv6ProtocolNumber)
	if !isICMPv6 || h.ICMPType != uint8(header.ICMPv6RouterSolicit) {
		return false
	}
	hopLimit := frame[h.L3+7]
	return hopLimit == header.NDPHopLimit
}
