package bridge

import (
	"net/netip"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// deliverUnmerged passes the current packet to gVisor as it was received. The packet is copied,
// unless p comes from the gVisor stack of another host in this process, in which case both hosts
// share the payload.
func (br *Bridge) deliverUnmerged(d stack.NetworkDispatcher, chain []hal.Frame, p hal.Parcel) {
	h := &br.rx.headers
	kind, _ := br.packetType(chain[0].Data)
	if br.rx.needsSegmentation(h, &chain[0].Meta) {
		br.deliverSegments(d, chain, h.EtherType, kind)
		return
	}
	if pkt, ok := p.(parcel); ok {
		br.deliverPacket(d, h, endpointIDOf(h), pkt.IncRef(), kind)
		br.rx.delivered(1)
		return
	}
	if chain[0].Meta.GSO == hal.GSOUDP {
		br.deliverSegments(d, chain, h.EtherType, kind)
		return
	}
	v := buffer.NewView(hal.PacketLen(chain))
	for i := range chain {
		v.Write(chain[i].Data)
	}
	if h.ICMPType == uint8(header.ICMPv4DstUnreachable) {
		assumeMTU(h, v.AsSlice())
	}
	packet := buffer.MakeWithView(v)
	if chain[0].Meta.GSO != hal.GSONone {
		packet = withSeparateHeaders(v, h.Payload)
	}
	if h.Fragment {
		if kind == tcpip.PacketHost && isForSocket(h) {
			giveBack := br.rx.lendDestination(h)
			defer giveBack()
		}
		br.deliverFragment(d, chain[0].Data, newPacket(packet), kind)
	} else {
		br.deliverPacket(d, h, endpointIDOf(h), newPacket(packet), kind)
	}
	br.rx.delivered(1)
}

// withSeparateHeaders returns v as a packet whose first n bytes are in a view of their own. TCP
// shares the views of a segment before it reads the headers, and to read them gVisor copies the
// whole shared view.
func withSeparateHeaders(v *buffer.View, n int) buffer.Buffer {
	packet := buffer.MakeWithView(buffer.NewViewWithData(v.AsSlice()[:n]))
	v.TrimFront(n)
	packet.Append(v) // returns an error for a nil view only
	return packet
}

// deliverMerged gives gVisor the packets that the Merger has completed.
func (br *Bridge) deliverMerged(d stack.NetworkDispatcher) {
	for p := br.rx.merge.Next(); p != nil; p = br.rx.merge.Next() {
		kind, _ := br.packetType(p.First()[0].Data)
		v := buffer.NewViewSize(p.Len())
		p.CopyTo(v.AsSlice())
		br.deliverPacket(d, &p.Headers, endpointIDOf(&p.Headers), newPacket(buffer.MakeWithView(v)), kind)
		br.rx.delivered(p.Segments())
	}
}

// deliverSegments splits a GSO packet, and delivers its segments one by one. A UDP GSO packet needs
// that, because its datagrams must stay separate. A TCP GSO packet needs it only if it may be
// forwarded, because a stream has no boundaries.
func (br *Bridge) deliverSegments(
	d stack.NetworkDispatcher, chain []hal.Frame, etherType uint16, kind tcpip.PacketType,
) {
	r := &br.rx
	r.pieces = offload.Frames(chain, r.pieces[:0])
	if err := r.splitGSO.Reset(r.pieces, chain[0].Meta, 0); err != nil {
		br.drops.add("rx-malformed")
		return
	}
	filled := br.fillDatagramRead(chain)
	if filled {
		r.splitGSO = offload.Cutter{} // it refers to the device's frames
		return
	}
	for r.splitGSO.More() {
		v := buffer.NewViewSize(r.splitGSO.Len())
		r.chain = append(r.chain[:0], hal.NewFrame(v.AsSlice(), 0, v.Size(), 0))
		r.splitGSO.Next(r.chain)
		filled = br.fillDatagramRead(r.chain)
		if filled {
			v.Release()
			continue
		}
		if r.transit == nil {
			inject(d, newPacket(buffer.MakeWithView(v)), etherType, kind)
			continue
		}
		h, err := offload.Parse(v.AsSlice())
		if err == nil {
			br.deliverPacket(d, &h, endpointIDOf(&h), newPacket(buffer.MakeWithView(v)), kind)
		}
	}
}

func newPacket(b buffer.Buffer) *stack.PacketBuffer {
	return stack.NewPacketBuffer(stack.PacketBufferOptions{Payload: b})
}

// deliverPacket passes a packet to its socket, or else to the IP layer. If the host intercepts
// packets to other hosts, these go to [iplayer.Transit]. The packet starts with its Ethernet
// header. deliverPacket drops the caller's reference to the packet.
func (br *Bridge) deliverPacket(
	d stack.NetworkDispatcher, h *offload.Headers, id stack.TransportEndpointID,
	pkt *stack.PacketBuffer, kind tcpip.PacketType,
) {
	if kind == tcpip.PacketHost {
		taken := br.rx.demux.deliver(h, id, pkt, h.Total-h.Payload)
		if !taken {
			taken = br.rx.deliverTransit(d, h, id, pkt)
		}
		if taken {
			pkt.DecRef()
			return
		}
	}
	inject(d, pkt, h.EtherType, kind)
}

// inject gives a packet to the IP layer and drops the reference to it. The packet starts with its
// Ethernet header.
func inject(d stack.NetworkDispatcher, pkt *stack.PacketBuffer, etherType uint16, kind tcpip.PacketType) {
	pkt.LinkHeader().Consume(header.EthernetMinimumSize)
	pkt.PktType = kind
	d.DeliverNetworkPacket(tcpip.NetworkProtocolNumber(etherType), pkt)
	pkt.DecRef()
}

// forwarding describes whether gVisor forwards packets. A forwarded packet must fit the next link
// and have a complete checksum, so GRO is then off, and GSO packets are segmented.
type forwarding struct {
	forwards bool
	isLocal  func(netip.Addr) bool // packets to these addresses stay whole
}

// SetForwarding records whether gVisor forwards. isLocal reports whether gVisor never forwards
// packets to an address. A nil isLocal means that any packet may be forwarded, as when packet
// filters can change addresses. Only the goroutine that calls Receive may call SetForwarding.
func (br *Bridge) SetForwarding(on bool, isLocal func(netip.Addr) bool) {
	br.rx.forwarding = forwarding{on, isLocal}
}

// merges reports whether TCP segments are merged.
func (r *receiver) merges() bool { return r.merge.Limit > 0 && !r.forwards }

// needsSegmentation reports whether a packet may be forwarded, and is a GSO packet or has a partial
// checksum.
func (r *receiver) needsSegmentation(h *offload.Headers, m *hal.Meta) bool {
	return (m.GSO != hal.GSONone || m.NeedsCsum) && r.mayForward(h)
}

// mayForward reports whether gVisor may forward a packet.
func (r *receiver) mayForward(h *offload.Headers) bool {
	return r.forwards && (r.isLocal == nil || !r.isLocal(h.Dst))
}
