package stack

import (
	"cmp"
	"io"
	"net/netip"
	"syscall"

	"github.com/ringtail-net/ringtail/api"
	"github.com/ringtail-net/ringtail/stack/internal/gv"
	"github.com/ringtail-net/ringtail/stack/internal/opbuf"
	"gvisor.dev/gvisor/pkg/buffer"
	"gvisor.dev/gvisor/pkg/tcpip"
	"gvisor.dev/gvisor/pkg/tcpip/checksum"
	"gvisor.dev/gvisor/pkg/tcpip/header"
	"gvisor.dev/gvisor/pkg/tcpip/stack"
	"gvisor.dev/gvisor/pkg/tcpip/transport/udp"
)

// The local address of a datagram: api.Message.Local. gVisor reports the destination of a
// received datagram. It takes a source address for IPv6 only, so datagrams with a chosen
// source are built here, unless the route cache can send them.

// localAddress returns the destination of a received datagram, or none if that is a group or a broadcast address.
func (h *Host) localAddress(m *tcpip.ReceivableControlMessages) netip.Addr {
	switch {
	case m.HasIPv6PacketInfo:
		return h.net.OwnAddress(m.IPv6PacketInfo.Addr)
	case m.HasIPPacketInfo:
		return h.net.OwnAddress(m.PacketInfo.LocalAddr)
	}
	return netip.Addr{}
}

// choosesSource reports whether a datagram to an address can have another source address
// than its socket.
func (s *socket) choosesSource(to netip.AddrPort) bool {
	switch s.network {
	case api.UDP, api.UDP4, api.UDP6:
		return to.IsValid() && !to.Addr().Unmap().IsMulticast()
	}
	return false
}

// sendFrom sends a datagram with the given source address, which must be one of the host's.
func (s *socket) sendFrom(what opbuf.Source, to *tcpip.FullAddress, from netip.Addr) error {
	h, network := s.h, gv.Protocol(from)
	local, err := s.ep.GetLocalAddress()
	if err == nil && local.Port == 0 {
		if err = s.ep.Bind(tcpip.FullAddress{}); err == nil {
			local, err = s.ep.GetLocalAddress()
		}
	}
	switch {
	case err != nil:
		return gv.Errno(err)
	case s.shut&api.ShutWrite != 0:
		return syscall.EPIPE
	case what.Len() > header.UDPMaximumPacketSize-header.UDPMinimumSize:
		return syscall.EMSGSIZE
	case to.Port == 0:
		return syscall.EINVAL
	case network != gv.Protocol(gv.IP(to.Addr)):
		return syscall.EAFNOSUPPORT
	case h.st.CheckLocalAddress(0, network, gv.Address(from)) == 0:
		return syscall.EADDRNOTAVAIL
	}
	nic := to.NIC
	if to.Addr == header.IPv4Broadcast { // as on Linux it needs no route, and leaves by the interface of its source
		nic = h.st.CheckLocalAddress(0, network, gv.Address(from))
	}
	r, err := h.st.FindRoute(nic, gv.Address(from), to.Addr, network, false)
	if err != nil {
		return gv.Errno(err)
	}
	defer r.Release()
	if r.IsOutboundBroadcast() && !s.ep.SocketOptions().GetBroadcast() {
		return syscall.EACCES
	}
	v := buffer.NewViewSize(what.Len())
	if _, err := io.ReadFull(&what, v.AsSlice()); err != nil && err != io.EOF {
		v.Release()
		return err
	}
	sum := checksum.Checksum(v.AsSlice(), 0)
	pkt := stack.NewPacketBuffer(stack.PacketBufferOptions{
		ReserveHeaderBytes: header.UDPMinimumSize + int(r.MaxHeaderLength()), Payload: buffer.MakeWithView(v),
	})
	defer pkt.DecRef()
	pkt.TransportProtocolNumber = udp.ProtocolNumber
	u := header.UDP(pkt.TransportHeader().Push(header.UDPMinimumSize))
	length := uint16(pkt.Size())
	u.Encode(&header.UDPFields{SrcPort: local.Port, DstPort: to.Port, Length: length})
	pseudo := r.PseudoHeaderChecksum(udp.ProtocolNumber, length)
	if sum = ^u.CalculateChecksum(checksum.Combine(pseudo, sum)); sum == 0 {
		sum = 0xffff // 0 means that there is no checksum (RFC 768)
	}
	u.SetChecksum(sum)
	ttl, _ := s.ep.GetSockOptInt(tcpip.IPv4TTLOption) // api.TTL sets it for IPv6 too; 0: not set
	err = r.WritePacket(stack.NetworkHeaderParams{Protocol: udp.ProtocolNumber, TTL: cmp.Or(uint8(ttl), r.DefaultTTL()), DF: !s.fragments}, pkt)
	if err == nil {
		h.st.Stats().UDP.PacketsSent.Increment()
	}
	return gv.Errno(err)
}
