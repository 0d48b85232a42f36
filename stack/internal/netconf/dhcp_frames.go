package netconf

import (
	"cmp"
	"encoding/binary"
	"net/netip"
	"slices"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"
)

// A datagram is a UDP datagram over IPv4 that bypasses gVisor. The DHCP client needs that, because no socket can send or
// receive before the interface has an address.
type datagram struct {
	mac      hal.MAC // of the neighbour that sends or receives the datagram
	from, to netip.AddrPort
	payload  []byte
}

// parseDatagram returns a copy of a received packet if it is an IPv4 datagram for a port, whatever its destination address.
// The bridge has verified its lengths and checksums. Fragments are left to gVisor.
func parseDatagram(h *offload.Headers, chain []hal.Frame, port uint16) (d datagram, ok bool) {
	if h.Version != 4 || h.Proto != uint8(header.UDPProtocolNumber) || h.DstPort != port || h.Fragment || chain[0].Meta.GSO != hal.GSONone {
		return d, false
	}
	frame := slices.Concat(offload.Frames(chain, nil)...)
	end := h.L4 + int(binary.BigEndian.Uint16(frame[h.L4+4:]))
	return datagram{
		mac:  hal.MAC(frame[6:12]),
		from: netip.AddrPortFrom(h.Src, h.SrcPort), to: netip.AddrPortFrom(h.Dst, h.DstPort),
		payload: frame[h.Payload:end],
	}, true
}

// packet returns the datagram as an IP packet.
func (d datagram) packet() []byte {
	src, dst := tcpip.AddrFrom4(d.from.Addr().As4()), tcpip.AddrFrom4(d.to.Addr().As4())
	ip := make(header.IPv4, header.IPv4MinimumSize+header.UDPMinimumSize+len(d.payload))
	ip.Encode(&header.IPv4Fields{
		TotalLength: uint16(len(ip)), TTL: 64, Protocol: uint8(header.UDPProtocolNumber), SrcAddr: src, DstAddr: dst,
	})
	ip.SetChecksum(^ip.CalculateChecksum())
	udp := header.UDP(ip.Payload())
	udp.Encode(&header.UDPFields{SrcPort: d.from.Port(), DstPort: d.to.Port(), Length: uint16(len(udp))})
	copy(udp.Payload(), d.payload)
	sum := ^checksum.Checksum(udp, header.PseudoHeaderChecksum(header.UDPProtocolNumber, src, dst, uint16(len(udp))))
	udp.SetChecksum(cmp.Or(sum, 0xffff)) // 0 would mean that there is no checksum (RFC 768)
	return ip
}

func (i *iface) sendDatagram(d datagram) { i.send(d.mac, header.IPv4ProtocolNumber, d.packet()) }
