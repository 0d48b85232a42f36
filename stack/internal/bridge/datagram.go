package bridge

import (
	"encoding/binary"
	"net/netip"

	"github.com/ringtail-net/ringtail/hal"
	"github.com/ringtail-net/ringtail/hal/offload"
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
)

// A Datagram is a UDP datagram over IPv4 that bypasses gVisor. It is for the DHCP client: without
// an address there is no socket to send or receive its messages. The datagrams of sockets are in
// receive_datagram.go and transmit_datagram.go.
type Datagram struct {
	LinkAddr hal.MAC // the link address of the neighbour that sends or receives it
	From, To netip.AddrPort
	Payload  []byte
}

// HandleDatagrams passes received IPv4 datagrams for a port to f instead of gVisor, whatever their IP
// address, after their checksums were verified. Fragments still go to gVisor. f is called within Receive
// and may call gVisor. It may use the payload until it returns. A nil f ends this. The caller is the
// goroutine that calls Receive.
func (br *Bridge) HandleDatagrams(port uint16, f func(Datagram)) {
	br.rx.datagramPort, br.rx.onDatagram = port, f
}

// handleDatagram passes a packet to onDatagram, the DHCP client's handler, if it is a datagram for its port.
func (br *Bridge) handleDatagram(chain []hal.Frame) (taken bool) {
	r, h := &br.rx, &br.rx.headers
	if r.onDatagram == nil || h.Version != 4 || h.Proto != uint8(header.UDPProtocolNumber) || h.DstPort != r.datagramPort ||
		h.Fragment || chain[0].Meta.GSO != hal.GSONone {
		return false
	}
	r.pieces = offload.Frames(chain, r.pieces[:0])
	r.datagramBuf = r.datagramBuf[:0]
	for _, p := range r.pieces {
		r.datagramBuf = append(r.datagramBuf, p...)
	}
	end := h.L4 + int(binary.BigEndian.Uint16(r.datagramBuf[h.L4+4:]))
	r.onDatagram(Datagram{
		LinkAddr: hal.MAC(r.datagramBuf[6:12]),
		From:     netip.AddrPortFrom(h.Src, h.SrcPort), To: netip.AddrPortFrom(h.Dst, h.DstPort),
		Payload: r.datagramBuf[h.Payload:end],
	})
	return true
}

// Send sends a datagram of the DHCP client after the packets that already wait. It copies the payload.
func (br *Bridge) Send(d Datagram) {
	src, dst := tcpip.AddrFrom4(d.From.Addr().As4()), tcpip.AddrFrom4(d.To.Addr().As4())
	v := buffer.NewViewSize(header.IPv4MinimumSize + header.UDPMinimumSize + len(d.Payload))
	ip := header.IPv4(v.AsSlice())
	ip.Encode(&header.IPv4Fields{
		TotalLength: uint16(v.Size()), TTL: 64, Protocol: uint8(header.UDPProtocolNumber), SrcAddr: src, DstAddr: dst,
	})
	ip.SetChecksum(^ip.CalculateChecksum())
	udp := header.UDP(ip.Payload())
	udp.Encode(&header.UDPFields{SrcPort: d.From.Port(), DstPort: d.To.Port(), Length: uint16(len(udp))})
	copy(udp.Payload(), d.Payload)
	udp.SetChecksum(udpSum(udp[:header.UDPMinimumSize], udp.Payload(), src, dst))
	br.send(d.LinkAddr, header.IPv4ProtocolNumber, v)
}

// udpSum returns the checksum of a datagram. The checksum field of its header must be 0.
func udpSum(h header.UDP, payload []byte, src, dst tcpip.Address) uint16 {
	var sum offload.Sum
	sum.AddUint16(header.PseudoHeaderChecksum(header.UDPProtocolNumber, src, dst, uint16(len(h)+len(payload))))
	sum.Add(h)
	sum.Add(payload)
	if v := ^sum.Fold(); v != 0 {
		return v
	}
	return 0xffff // 0 means that there is no checksum
}

func (br *Bridge) send(to hal.MAC, protocol tcpip.NetworkProtocolNumber, v *buffer.View) {
	pkt := stack.NewPacketBuffer(stack.PacketBufferOptions{
		ReserveHeaderBytes: hal.EthernetHeaderLen, Payload: buffer.MakeWithView(v),
	})
	defer pkt.DecRef()
	pkt.NetworkProtocolNumber = protocol
	pkt.EgressRoute.RemoteLinkAddress = tcpip.LinkAddress(to[:])
	br.AddHeader(pkt)
	var list stack.PacketBufferList
	list.PushBack(pkt)
	br.WritePackets(list)
}
