package netconf

import (
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/iplayer"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv6"
)

// updateMTU sets the MTU of an interface to the configured one, or to that of the device or the DHCP lease if it
// is smaller. It is never larger than configured: the device's buffers have the length that was needed when it was
// opened. An MTU of a lease below 576 bytes, or below 1280 with IPv6, is ignored: it is an error, or an attempt to
// make the host slow. An MTU of the device is ignored only below 68 bytes.
func (i *iface) updateMTU(device int) {
	mtu, least := i.mtu, 576
	if i.has6 {
		least = header.IPv6MinimumMTU
	}
	if l := i.lease(); l != nil && l.MTU >= least {
		mtu = min(mtu, l.MTU)
	}
	if device >= bridge.MinMTU {
		mtu = min(mtu, device)
	}
	old := int(i.bridge.MTU())
	if mtu == old {
		return
	}
	i.m.st.SetNICMTU(i.id, uint32(mtu))
	i.m.shrunk = i.m.shrunk || mtu < old
	i.m.events.Dirty()
}

// limitMTU6 sets the MTU of IPv6 on an interface to one that a router has advertised. Zero: the interface's, which
// IPv4 always has.
func (i *iface) limitMTU6(mtu int) {
	ep, err := i.m.st.GetNetworkEndpoint(i.id, ipv6.ProtocolNumber)
	if err != nil || mtu == i.ra.mtu {
		return
	}
	iplayer.LimitMTU(ep, mtu)
	i.ra.mtu, i.m.shrunk = mtu, true
	i.m.events.Dirty()
}
