package stack

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/stack/internal/bridge"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv4"
	"gvisor.dev/gvisor/pkg/tcpip/network/ipv6"
)

// forward makes the host a router. Each interface then joins the group of all routers, and draws a random delay for
// its next report. SetForwardingDefaultAndAllNICs sets the interfaces in the order of a Go map. So forward sets them
// one by one before, and a simulated router draws the same delays in each run.
func (h *Host) forward() error {
	for _, p := range []tcpip.NetworkProtocolNumber{ipv4.ProtocolNumber, ipv6.ProtocolNumber} {
		for id := range len(h.interfaces) + 1 {
			if _, err := h.st.SetNICForwarding(tcpip.NICID(gv.Loopback+id), p, true); err != nil {
				return gv.Errno(err)
			}
		}
		if err := h.st.SetForwardingDefaultAndAllNICs(p, true); err != nil {
			return gv.Errno(err)
		}
	}
	return nil
}

// updateForwarding sets whether the bridges receive packets for a stack that forwards them. foreign is true if the
// program's code uses the stack. That code may have changed the forwarding, and may have added filters that change
// addresses. So with foreign set, no address counts as the host's own.
func (h *Host) updateForwarding(foreign bool) {
	h.foreignFilters = foreign
	isOwn := func(a netip.Addr) bool { return h.st.CheckLocalAddress(0, gv.Protocol(a), gv.Address(a)) != 0 }
	if foreign {
		isOwn = nil
	}
	for _, i := range h.interfaces {
		i.bridge.SetForwarding(h.forwards(i, ipv4.ProtocolNumber) || h.forwards(i, ipv6.ProtocolNumber), isOwn)
	}
}

func (h *Host) forwards(i *iface, p tcpip.NetworkProtocolNumber) bool {
	ep, err := h.st.GetNetworkEndpoint(i.id, p)
	return err == nil && bridge.Forwards(ep)
}
