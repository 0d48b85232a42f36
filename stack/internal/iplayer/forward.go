package iplayer

import (
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// gVisor decides whether and where a packet is forwarded, but it damages unusual packets on their
// way. So the Wrapper keeps the original of such a packet, and sends it behind gVisor's IP header.
//
// Upstream cause: CalculateTransportChecksum (stack/packet_buffer.go) writes a checksum into every
// forwarded packet. It takes each IPv4 fragment for a whole packet, and IPv6's first extension header
// for the transport. parse.UDP removes the bytes after a datagram. buildNextFragment
// (network/ipv4/ipv4.go) counts offsets from 0, even if it splits a fragment. Proposed fix: Do not
// touch the transport layer of a packet that no filter has changed, and add the fragment's offset.

// Preserve calls deliver, which passes a packet to the IP layer. If gVisor forwards the packet during
// that call, its bytes stay as they are, except for the IP header. The data of pkt begin with that
// header. Only one goroutine at a time may call Preserve.
func (d *Wrapper) Preserve(pkt *stack.PacketBuffer, deliver func()) {
	kept := original(pkt.Data().AsRange().ToSlice())
	d.original.Store(&kept)
	deliver()
	d.original.Store(nil)
}

// An original is a valid IP packet as it was received.
type original []byte

// isSourceOf reports whether gVisor has made a forwarded packet from o, and no NAT may have changed it.
func (o original) isSourceOf(pkt *stack.PacketBuffer) bool {
	var ip header.Network = header.IPv4(o)
	if header.IPVersion(o) == header.IPv6Version {
		ip = header.IPv6(o)
	}
	source, destination := gv.Addresses(pkt)
	return source == ip.SourceAddress() && destination == ip.DestinationAddress() && !pkt.IsConnTrackConfigured()
}

// withHeaderOf gives o the TTL and the IPv4 options of a forwarded packet, and returns a copy. The
// copy has room for a link header of reserve bytes.
func (o original) withHeaderOf(forwarded *stack.PacketBuffer, reserve int) *stack.PacketBuffer {
	packet, head := []byte(o), forwarded.NetworkHeader().Slice()
	headerLen := header.IPv6MinimumSize
	if forwarded.NetworkProtocolNumber == header.IPv6ProtocolNumber {
		header.IPv6(packet).SetHopLimit(header.IPv6(head).HopLimit())
	} else {
		headerLen = len(head)
		ip := header.IPv4(packet)
		ip.SetTTL(header.IPv4(head).TTL())
		copy(ip.Options(), header.IPv4(head).Options())
		ip.SetChecksum(0)
		ip.SetChecksum(^ip.CalculateChecksum())
	}
	pkt := stack.NewPacketBuffer(stack.PacketBufferOptions{
		ReserveHeaderBytes: reserve, Payload: buffer.MakeWithData(packet), IsForwardedPacket: true,
	})
	pkt.NetworkProtocolNumber = forwarded.NetworkProtocolNumber
	pkt.NetworkHeader().Consume(headerLen)
	return pkt
}

// isForwardedPiece reports whether a packet is one of the fragments into which gVisor has split a
// forwarded packet. gVisor does not set IsForwardedPacket on these.
func isForwardedPiece(r *stack.Route, pkt *stack.PacketBuffer) bool {
	if pkt.NetworkProtocolNumber != header.IPv4ProtocolNumber || pkt.NetworkPacketInfo.IsForwardedPacket {
		return false // routers do not fragment IPv6
	}
	ip := header.IPv4(pkt.NetworkHeader().Slice())
	return (ip.More() || ip.FragmentOffset() != 0) && ip.SourceAddress() != r.LocalAddress()
}

// writeForwarded sends a forwarded packet, or the original in its place. For isPiece, see
// isForwardedPiece.
func (i *ipInterface) writeForwarded(r *stack.Route, pkt *stack.PacketBuffer, isPiece bool) tcpip.Error {
	pkt.NetworkPacketInfo.IsForwardedPacket = true
	o := i.shared.original.Load()
	if o == nil || !o.isSourceOf(pkt) {
		return i.NetworkInterface.WritePacket(r, pkt)
	}
	if isPiece && header.IPv4(pkt.NetworkHeader().Slice()).FragmentOffset() != 0 {
		return nil // the whole original was sent in place of the first piece
	}
	whole := o.withHeaderOf(pkt, int(i.MaxHeaderLength()))
	defer whole.DecRef()
	mtu := int(i.MTU())
	switch {
	case whole.Size() <= mtu:
		return i.NetworkInterface.WritePacket(r, whole)
	case header.IPVersion(*o) == header.IPv4Version && header.IPv4(*o).Flags()&header.IPv4FlagDontFragment == 0:
		return i.writeFragments(r, whole, mtu)
	}
	return &tcpip.ErrMessageTooLong{} // gVisor then sends the ICMP error
}
