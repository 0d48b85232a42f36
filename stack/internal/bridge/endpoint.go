package bridge

import (
	"sync/atomic"

	"github.com/ringtail-net/ringtail/hal"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// An endpoint holds what gVisor knows about the link. It implements all of stack.LinkEndpoint except
// WritePackets. That interface changes from year to year, and only package gvisorlink has another
// implementation, which wraps a Bridge. An endpoint is safe for concurrent use.
type endpoint struct {
	mtu        atomic.Uint32
	unverified atomic.Bool // the packet being delivered has a checksum that gVisor must verify
	mac        atomic.Pointer[linkAddress]
	dispatcher atomic.Pointer[stack.NetworkDispatcher]
	onClose    atomic.Pointer[func()]
}

// A linkAddress is a MAC address in both gVisor's form and the device's form.
type linkAddress struct {
	text  tcpip.LinkAddress
	bytes hal.MAC
}

// MTU implements stack.LinkEndpoint.
func (e *endpoint) MTU() uint32 { return e.mtu.Load() }

// SetMTU implements stack.LinkEndpoint.
func (e *endpoint) SetMTU(mtu uint32) { e.mtu.Store(mtu) }

// MaxHeaderLength implements stack.LinkEndpoint.
func (*endpoint) MaxHeaderLength() uint16 { return hal.EthernetHeaderLen }

// LinkAddress implements stack.LinkEndpoint.
func (e *endpoint) LinkAddress() tcpip.LinkAddress { return e.mac.Load().text }

// SetLinkAddress implements stack.LinkEndpoint.
func (e *endpoint) SetLinkAddress(a tcpip.LinkAddress) {
	both := &linkAddress{text: a}
	copy(both.bytes[:], a)
	e.mac.Store(both)
}

// Capabilities implements stack.LinkEndpoint. gVisor calls it for every packet, so the result can
// depend on the packet. The bridge verifies received checksums, except the transport checksum of
// fragments, which only gVisor can verify after reassembly.
//
// CapabilityTXChecksumOffload is not set, because gVisor would then also leave partial checksums in
// packets whose GSOOptions do not mention them. GSO packets have partial checksums in any case.
func (e *endpoint) Capabilities() stack.LinkEndpointCapabilities {
	if e.unverified.Load() {
		return stack.CapabilityResolutionRequired
	}
	return stack.CapabilityResolutionRequired | stack.CapabilityRXChecksumOffload
}

// GSOMaxSize implements stack.GSOEndpoint.
func (*endpoint) GSOMaxSize() uint32 { return 65535 }

// SupportedGSO implements stack.GSOEndpoint. The result does not depend on the device. If the
// device does not accept GSO packets, the bridge segments them, and gVisor still processes one
// packet instead of many segments.
func (*endpoint) SupportedGSO() stack.SupportedGSO { return stack.HostGSOSupported }

// Attach implements stack.LinkEndpoint. The stack calls it with its own lock held.
func (e *endpoint) Attach(d stack.NetworkDispatcher) { e.dispatcher.Store(&d) }

// IsAttached implements stack.LinkEndpoint.
func (e *endpoint) IsAttached() bool { return e.attached() != nil }

func (e *endpoint) attached() stack.NetworkDispatcher {
	if d := e.dispatcher.Load(); d != nil {
		return *d
	}
	return nil
}

// Wait implements stack.LinkEndpoint. There is no goroutine to wait for.
func (*endpoint) Wait() {}

// ARPHardwareType implements stack.LinkEndpoint.
func (*endpoint) ARPHardwareType() header.ARPHardwareType { return header.ARPHardwareEther }

// AddHeader implements stack.LinkEndpoint.
func (e *endpoint) AddHeader(pkt *stack.PacketBuffer) {
	header.Ethernet(pkt.LinkHeader().Push(header.EthernetMinimumSize)).Encode(&header.EthernetFields{
		SrcAddr: e.LinkAddress(),
		DstAddr: pkt.EgressRoute.RemoteLinkAddress,
		Type:    pkt.NetworkProtocolNumber,
	})
}

// ParseHeader implements stack.LinkEndpoint.
func (*endpoint) ParseHeader(pkt *stack.PacketBuffer) bool {
	_, ok := pkt.LinkHeader().Consume(header.EthernetMinimumSize)
	return ok
}

// SetOnCloseAction implements stack.LinkEndpoint.
func (e *endpoint) SetOnCloseAction(f func()) { e.onClose.Store(&f) }

// Close implements stack.LinkEndpoint. gVisor calls it when the interface has been removed. The
// device stays open, because it does not belong to gVisor.
func (e *endpoint) Close() {
	f := e.onClose.Swap(nil)
	if f != nil && *f != nil {
		(*f)()
	}
}

// packetType returns the type of a frame by its destination, and whether the frame is for this
// host.
func (e *endpoint) packetType(frame []byte) (kind tcpip.PacketType, ours bool) {
	switch dst := (*hal.MAC)(frame); {
	case dst[0]&1 == 0:
		return tcpip.PacketHost, *dst == e.mac.Load().bytes
	case *dst == hal.Broadcast:
		return tcpip.PacketBroadcast, true
	}
	return tcpip.PacketMulticast, true
}
