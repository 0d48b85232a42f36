package stack

import (
	"time"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv6"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// checkDevices applies the state of each device's link, and an MTU that was changed, as by "ip link set mtu". Device.Info
// takes a lock in some drivers, so the devices are checked once in an interval and not in each turn.
func (h *Host) checkDevices(now int64) {
	h.devicesChecked = now
	if h.foreign {
		h.updateForwarding(true) // the program's code may use the stack at any time
	}
	for _, i := range h.interfaces {
		if i.failed == nil {
			info := i.dev.Info()
			h.updateMTU(i, info.MTU)
			h.setLinkDown(i, info.Link == hal.LinkDown)
		}
	}
}

const checkInterval = 100 * time.Millisecond

// updateMTU sets the MTU of an interface to the configured one, or to that of the device or the DHCP lease if it
// is smaller. It is never larger than configured: the device's buffers have the length that was needed when it was
// opened. An MTU of a lease below 576 bytes, or below 1280 with IPv6, is ignored: it is an error, or an attempt to
// make the host slow. An MTU of the device is ignored only below 68 bytes.
func (h *Host) updateMTU(i *iface, device int) {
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
	h.st.SetNICMTU(i.id, uint32(mtu))
	h.shrunk = h.shrunk || mtu < old
	h.due.add(dueReconfigure)
}

// limitMTU6 sets the MTU of IPv6 on an interface to one that a router has advertised. Zero: the interface's, which
// IPv4 always has.
func (h *Host) limitMTU6(i *iface, mtu int) {
	ep, err := h.st.GetNetworkEndpoint(i.id, ipv6.ProtocolNumber)
	if err != nil || mtu == i.ra.mtu {
		return
	}
	bridge.LimitMTU(ep, mtu)
	i.ra.mtu, h.shrunk = mtu, true
	h.due.add(dueReconfigure)
}

// shrinkConnections reduces the segment size of open connections after the MTU of an interface has shrunk. gVisor
// reads the MTU when a connection begins, and changes it later only for an ICMP message. Flows read it with their route.
func (h *Host) shrinkConnections() {
	if !h.shrunk {
		return
	}
	h.shrunk = false
	h.memory.endpoints.all.Walk().InTurns(h.clock, func(c *endpointConn) {
		if hasEnded(c.ep) {
			return
		}
		nic, local, remote := c.ep.Info().(*stack.TransportEndpointInfo).RegisterNICID, c.id.LocalAddress, c.id.RemoteAddress
		if r, err := h.st.FindRoute(nic, local, remote, gv.Protocol(gv.IP(remote)), false); err == nil {
			c.ep.HandleError(packetTooBig(r.MTU()), nil)
			r.Release()
		}
	}, nil)
}
