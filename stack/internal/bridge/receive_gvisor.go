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

// deliverUnmerged gives the current packet to gVisor as it was received. The packet is copied, unless
// p is a packet that the gVisor of another host in this process has made: then both hosts share the payload. Most
// datagrams go to [DatagramReads] instead.
func (br *Bridge) deliverUnmerged(d stack.NetworkDispatcher, chain []hal.Frame, p hal.Parcel) {
	h := &br.rx.headers
	kind, _ := br.packetType(chain[0].Data)
	if chain[0].Meta.GSO == hal.GSONone && br.fillDatagramRead(chain, kind) {
		return
	}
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
			defer br.rx.lendDestination(h)()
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

// deliverSegments delivers the segments of a GSO packet one by one. The datagrams of a UDP one must
// stay separate. TCP receives GSO packets whole, unless they are for another host, because a stream
// has no boundaries.
func (br *Bridge) deliverSegments(d stack.NetworkDispatcher, chain []hal.Frame, etherType uint16, kind tcpip.PacketType) {
	r := &br.rx
	r.pieces = offload.Frames(chain, r.pieces[:0])
	if err := r.cut.Reset(r.pieces, chain[0].Meta, 0); err != nil {
		br.drops.add("rx-malformed")
		return
	}
	if br.fillDatagramRead(chain, kind) {
		r.cut = offload.Cutter{} // it refers to the device's frames
		return
	}
	for r.cut.More() {
		v := buffer.NewViewSize(r.cut.Len())
		r.chain = append(r.chain[:0], hal.NewFrame(v.AsSlice(), 0, v.Size(), 0))
		if r.cut.Next(r.chain); br.fillDatagramRead(r.chain, kind) {
			v.Release()
			continue
		}
		if r.transit == nil {
			inject(d, newPacket(buffer.MakeWithView(v)), etherType, kind)
		} else if h, err := offload.Parse(v.AsSlice()); err == nil {
			br.deliverPacket(d, &h, endpointIDOf(&h), newPacket(buffer.MakeWithView(v)), kind)
		}
	}
}

func newPacket(b buffer.Buffer) *stack.PacketBuffer {
	return stack.NewPacketBuffer(stack.PacketBufferOptions{Payload: b})
}

// deliverPacket gives a packet to its socket, or else to the IP layer. If the host intercepts packets to other hosts,
// these go to [iplayer.Transit]. The packet starts with its Ethernet header. The reference to it is dropped.
func (br *Bridge) deliverPacket(d stack.NetworkDispatcher, h *offload.Headers, id stack.TransportEndpointID, pkt *stack.PacketBuffer, kind tcpip.PacketType) {
	if kind == tcpip.PacketHost && (br.rx.demux.deliver(h, id, pkt, h.Total-h.Payload) || br.rx.deliverTransit(d, h, id, pkt)) {
		pkt.DecRef()
		return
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

// forwarding holds how packets are received while gVisor forwards. Every packet must then fit
// the next link and have a complete checksum. So segments are not merged, and GSO packets are segmented.
type forwarding struct {
	forwards bool
	isLocal  func(netip.Addr) bool // packets to these addresses stay whole
}

// SetForwarding sets whether gVisor forwards. isLocal reports the addresses whose packets it
// never forwards. Nil means that there may be none, since packet filters can change addresses. The
// caller is the goroutine that calls Receive.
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
