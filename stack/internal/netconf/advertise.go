package netconf

import (
	"errors"
	"net"
	"net/netip"
	"slices"
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/stack/internal/timers"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv6"
)

// The times of router advertisements (RFC 4861, section 6.2.1). The routes of a station survive several lost ones.
const (
	advertiseInterval = 200 * time.Second
	advertiseLifetime = 30 * time.Minute
	advertiseRetry    = 100 * time.Millisecond // while the link-local address is checked for duplicates
)

var allRouters = netip.MustParseAddr("ff02::2")

// Advertise sends router advertisements on the first interface until stop is called: see stack.Host.Advertise.
func (m *Manager) Advertise() (stop func(), err error) {
	if m.closed {
		return nil, net.ErrClosed
	}
	var i *iface
	var addrs []netip.Addr
	if len(m.interfaces) > 0 {
		i = m.interfaces[0]
		for _, p := range i.cfg.Addrs {
			if p.Bits() == 64 && p.Addr().IsGlobalUnicast() {
				addrs = append(addrs, p.Addr())
			}
		}
	}
	if len(addrs) == 0 {
		return nil, errors.New("no prefix to advertise: give the host an IPv6 address with a prefix of 64 bits, such as fd00::2/64")
	}
	if i.bridge.IsRouter() {
		return nil, errors.New("the host advertises already")
	}
	if err := i.countGroup(allRouters, +1); err != nil {
		return nil, err
	}
	m.st.JoinGroup(ipv6.ProtocolNumber, i.id, header.IPv6AllRoutersLinkLocalMulticastAddress) // for switches that snoop
	send := func(to hal.MAC) bool {
		k := slices.IndexFunc(i.auto, func(a autoAddr) bool { return a.usable && a.Addr().IsLinkLocalUnicast() })
		if k >= 0 && i.failed == nil {
			i.bridge.Advertise(to, i.auto[k].Addr(), addrs, advertiseLifetime)
		}
		return k >= 0
	}
	// Only the station that solicits gets the answer, so a flood of solicitations reaches no other.
	i.bridge.OnSolicitation(func(from hal.MAC) { send(from) })
	var repeat *timers.Timer
	repeat = m.clock.AfterFunc(0, func() {
		if send(hal.MAC{}) {
			repeat.Reset(advertiseInterval)
		} else {
			repeat.Reset(advertiseRetry)
		}
	})
	return func() {
		if !m.closed {
			repeat.Stop()
			i.bridge.OnSolicitation(nil)
			m.st.LeaveGroup(ipv6.ProtocolNumber, i.id, header.IPv6AllRoutersLinkLocalMulticastAddress)
			i.countGroup(allRouters, -1)
		}
	}, nil
}
